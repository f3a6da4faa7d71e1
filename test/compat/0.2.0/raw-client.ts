/** A client of version 1 of the call protocol. It shares no code with hotpair's, which may change. */

import { connect } from 'node:net'
import { decode, encode } from '@msgpack/msgpack'
import { eventually } from '../../support/timing.js'

const requests = { hello: 0, open: 1, calls: 2, poll: 5 }
const statusResponse = 0
const lengthBytes = 4

export class RawClient {
  readonly #socket
  readonly #responses = []
  #unread = Buffer.alloc(0)

  constructor(address: string) {
    const [host, port] = address.split(':')
    this.#socket = connect(Number(port), host).on('data', (chunk) => this.#read(chunk))
    this.#send([requests.hello, 1, ''])
  }

  /** Makes the first call of this client's session, and returns the reply as text. */
  async firstCall(client: string, name: string, json: string): Promise<string> {
    const [, , session] = await this.#ask([requests.open, client])
    const call = [[0, name, ''], [json.length], Buffer.from(json)]
    const response = await this.#ask([requests.calls, client, session, 0, 0, ...call])
    return Buffer.from(response[5]).toString()
  }

  /** The values of all events of a topic, as concatenated JSON. */
  async events(topic: string, history: string): Promise<string> {
    const response = await this.#ask([requests.poll, 1, topic, history, 0])
    return Buffer.from(response[5]).toString()
  }

  close(): void {
    this.#socket.destroy()
  }

  async #ask(request) {
    this.#send(request)
    await eventually(() => this.#responses.length > 0, 'a response')
    return this.#responses.shift()
  }

  #send(request): void {
    const packet = Buffer.concat([Buffer.alloc(lengthBytes), encode(request)])
    packet.writeUInt32LE(packet.length - lengthBytes)
    this.#socket.write(packet)
  }

  #read(chunk: Buffer): void {
    this.#unread = Buffer.concat([this.#unread, chunk])
    while (this.#unread.length >= lengthBytes) {
      const end = lengthBytes + this.#unread.readUInt32LE()
      if (this.#unread.length < end) return
      const response = decode(this.#unread.subarray(lengthBytes, end))
      if (response[0] !== statusResponse) this.#responses.push(response)
      this.#unread = this.#unread.subarray(end)
    }
  }
}
