apiVersion: v2
name: guestbook
description: An example application with its own highly available PostgreSQL
version: 1.0.0
dependencies:
- name: patroni
  version: ^4.0.0
  repository: file://../../deploy/helm/patroni
