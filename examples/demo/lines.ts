/**
 * Splits a TCP stream into lines. The source's protocol and the sink's replies are line-based, so
 * they can be read with tools such as netcat. Line length is limited, to bound memory use.
 */

import type { Socket } from 'node:net'

/** A record can be 1 MiB. This leaves room for escapes and the sequence number. */
const maxChars = 2 * 1024 * 1024

/**
 * Calls `onLine` for each complete line, without the newline. An overlong line closes the socket.
 */
export function onLines(socket: Socket, onLine: (line: string) => void): void {
  let rest = ''
  socket.setEncoding('utf8')
  socket.on('data', (chunk: string) => {
    const lines = (rest + chunk).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) onLine(line)
    if (rest.length > maxChars) socket.destroy(new Error(`line exceeds ${maxChars} characters`))
  })
}
