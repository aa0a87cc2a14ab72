// Accepts lines that end with a line feed alone, as in handwritten checks: `printf 'GET /primary HTTP/1.0\n\n' | nc`.

import NIOCore

/// Converts LF line endings to CRLF in the request line and headers of a connection's first request, because the HTTP
/// parser requires CRLF. If the first line already ends with CRLF, all data passes through unchanged.
final class LineEndingNormalizer: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private enum Phase {
        case firstLine
        case head
        /// The head is complete, and the remaining data passes through unchanged.
        case passThrough
    }

    private var phase = Phase.firstLine
    private var previousByte: UInt8 = 0
    private var isLineEmpty = true

    private static let lineFeed = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .passThrough = phase { return context.fireChannelRead(data) }
        var buffer = Self.unwrapInboundIn(data)
        if case .firstLine = phase, let end = buffer.readableBytesView.firstIndex(of: Self.lineFeed) {
            let before = end == buffer.readerIndex ? previousByte : buffer.readableBytesView[end - 1]
            if before == Self.carriageReturn { phase = .passThrough }
        }
        if case .passThrough = phase { return context.fireChannelRead(data) }
        var normalized = context.channel.allocator.buffer(capacity: buffer.readableBytes + 64)
        while phase != .passThrough, let byte = buffer.readInteger(as: UInt8.self) {
            if byte == Self.lineFeed {
                if previousByte != Self.carriageReturn { normalized.writeInteger(Self.carriageReturn) }
                phase = isLineEmpty && phase == .head ? .passThrough : .head
                isLineEmpty = true
            } else if byte != Self.carriageReturn {
                isLineEmpty = false
            }
            normalized.writeInteger(byte)
            previousByte = byte
        }
        normalized.writeBuffer(&buffer)
        context.fireChannelRead(Self.wrapInboundOut(normalized))
    }
}
