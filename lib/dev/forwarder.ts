/** Passes clients on to the current worker, and holds them while it is being replaced. */

import { Agent, type IncomingMessage, type ServerResponse, request as send } from 'node:http'
import { connect, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { CallError, PairError } from '../api/errors.js'
import { isTagged, problemOf, respond } from '../service/http/responses.js'
import type { WorkerPorts } from './messages.js'

/** An error says why no worker runs. */
type Target = WorkerPorts | PairError

const host = '127.0.0.1'

export class Forwarder {
  readonly #agent = new Agent({ keepAlive: true })
  #target: Target | undefined
  readonly #held: ((target: Target) => void)[] = []
  /** Each resolves when its request is answered. Streams do not count, as their clients reconnect. */
  readonly #unanswered = new Set<Promise<void>>()

  /** Resolves once the earlier requests are answered. */
  hold(): Promise<unknown> {
    this.#target = undefined
    return Promise.all(this.#unanswered)
  }

  release(target: Target): void {
    this.#target = target
    for (const forward of this.#held.splice(0)) forward(target)
  }

  forwardClient(socket: Socket): void {
    this.#withTarget((target) => {
      if (target instanceof PairError || socket.destroyed) return void socket.destroy()
      pipeline(socket, connect({ host, port: target.client, noDelay: true }), socket, () => {})
    })
  }

  /** The caller has admitted the origin of `request`. */
  forwardRequest(request: IncomingMessage, response: ServerResponse): void {
    this.#withTarget((target) => {
      if (response.destroyed) return
      if (target instanceof PairError) {
        const outcome = 'idempotency-key' in request.headers ? 'unknown' : 'not-executed'
        const error = new CallError('ERR_HOTPAIR_UNREACHABLE', outcome, target.message)
        return respond(response, problemOf(error, request))
      }
      const answered = this.#exchange(request, response, target.http)
      this.#unanswered.add(answered)
      void answered.then(() => this.#unanswered.delete(answered))
    })
  }

  #withTarget(forward: (target: Target) => void): void {
    if (this.#target) forward(this.#target)
    else this.#held.push(forward)
  }

  #exchange(request: IncomingMessage, response: ServerResponse, port: number): Promise<void> {
    const { method, url: path } = request
    const { origin, 'sec-fetch-site': site, expect, ...headers } = request.headers
    const outgoing = send({ host, port, method, path, headers, agent: this.#agent })
    request.pipe(outgoing)
    outgoing.on('error', () => {
      // `hotpair/web` then repeats the call under its key.
      if (response.headersSent || isTagged(request)) return void response.destroy()
      const text = "the application's process was replaced or has ended during this call"
      respond(
        response,
        problemOf(new CallError('ERR_HOTPAIR_UNREACHABLE', 'unknown', text), request),
      )
    })
    return new Promise((resolve) => {
      response.once('close', () => {
        if (!response.writableFinished) outgoing.destroy()
        resolve()
      })
      outgoing.on('response', (answer) => {
        response.writeHead(answer.statusCode ?? 502, answer.headers)
        pipeline(answer, response, () => {})
        if (answer.headers['content-type']?.startsWith('text/event-stream')) resolve()
      })
    })
  }
}
