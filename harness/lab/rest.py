"""An HTTP client for servers that might be down."""
import functools
import json
import urllib.error
import urllib.request
from http.client import HTTPException


@functools.cache
def _opener() -> urllib.request.OpenerDirector:
    # All servers are local, so proxy settings in the environment must not apply.
    return urllib.request.build_opener(urllib.request.ProxyHandler({}))


def http(url: str, method: str = 'GET', body: object = None, timeout: float = 3) -> tuple[int, str]:
    """Send `body` as JSON. Return the status and the response body, or status 0 if there is no response."""
    request = urllib.request.Request(url, method=method, data=None if body is None else json.dumps(body).encode())
    try:
        with _opener().open(request, timeout=timeout) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode(errors='replace')
    except (OSError, ValueError, HTTPException):
        return 0, ''
