/**
 * A member's input server: reads records from the source over TCP, passes them to `receive`, and
 * acknowledges them once they are accepted. `source.ts` describes the protocol.
 *
 * Both members run it. Calls to `receive` are pipelined up to a limit; beyond that the socket is
 * paused, which applies back-pressure to the source. Acknowledgements are cumulative, so they stop
 * at the first record that is still pending.
 *
 * If a record is rejected, the connection is closed. The source reconnects and resends from the
 * first unaccepted record, or from the sequence number that this member asked for.
 */

import { createServer, type Server, type Socket } from 'node:net'
import { InputError } from 'hotpair'
import { onLines } from './lines.js'
import type { Address } from './ports.js'

/** Passes one record to the pair and resolves when it is accepted. */
export type Receive = (data: Uint8Array, id: { source: string; seq: number }) => Promise<unknown>

/** Maximum records passed to the pair but not yet accepted: 200 ms at the default rate. */
const maxOutstanding = 1024

export interface Intake {
  close(): void
}

/** Starts the server. `onRefused` gets the error whenever a rejected record closes a connection. */
export async function openIntake(
  { host, port }: Address,
  receive: Receive,
  onRefused: (error: unknown) => void,
): Promise<Intake> {
  const sockets = new Set<Socket>()
  const server: Server = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket))
    socket.on('error', () => {})
    serve(socket, receive, onRefused)
  })
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, host, resolve)
  })
  return {
    close() {
      for (const socket of sockets) socket.destroy()
      server.close()
    },
  }
}

function serve(socket: Socket, receive: Receive, onRefused: (error: unknown) => void): void {
  let source: string | undefined
  let acknowledged = 0
  // In arrival order. The first entry is the oldest record that is not yet accepted.
  const outstanding: { readonly seq: number; isAccepted: boolean }[] = []

  function acknowledge(): void {
    let last = 0
    while (outstanding[0]?.isAccepted) last = outstanding.shift()?.seq ?? last
    if (last > acknowledged && socket.writable) {
      acknowledged = last
      socket.write(`${last}\n`)
    }
    if (outstanding.length < maxOutstanding) socket.resume()
  }

  function submit(seq: number, json: string): void {
    const entry = { seq, isAccepted: false }
    outstanding.push(entry)
    receive(Buffer.from(json), { source: source ?? '', seq }).then(
      () => {
        entry.isAccepted = true
        if (entry === outstanding[0]) acknowledge()
      },
      (error: unknown) => {
        if (socket.destroyed || socket.writableEnded) return
        onRefused(error)
        const expectedSeq = error instanceof InputError ? error.expectedSeq : undefined
        if (expectedSeq === undefined) socket.destroy()
        else socket.end(`wants ${expectedSeq}\n`)
      },
    )
  }

  onLines(socket, (line) => {
    if (socket.destroyed || socket.writableEnded) return
    const end = line.indexOf(' ')
    const prefix = line.slice(0, end)
    if (source === undefined && prefix === 'source') source = line.slice(end + 1)
    else submit(Number(prefix), line.slice(end + 1))
    if (outstanding.length >= maxOutstanding) socket.pause()
  })
}
