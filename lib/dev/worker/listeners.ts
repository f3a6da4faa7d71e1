/** The two loopback ports of a worker, to which `hotpair dev` forwards its clients. */

import { randomUUID } from 'node:crypto'
import { createServer as createHttpServer } from 'node:http'
import { createServer, type Server } from 'node:net'
import { type Dial, LocalLink } from '../../calls/link.js'
import { SocketLink } from '../../calls/socket-link.js'
import { ServiceClient } from '../../client/client.js'
import { defaultTimeoutMs } from '../../client/options.js'
import { parseLimits } from '../../config/index.js'
import { serveRows } from '../../operator/http/rows.js'
import { systemClock } from '../../runtime/clock.js'
import type { ParsedService } from '../../service/definition.js'
import { Backlog } from '../../service/gateway/events/backlog.js'
import { Statistics } from '../../service/gateway/statistics.js'
import { TurnBudget } from '../../service/gateway/turn-budget.js'
import { Bodies } from '../../service/http/bodies.js'
import { createHttpHandler, type HttpTarget } from '../../service/http/handler.js'
import { Viewers } from '../../service/http/viewers.js'
import { WebCalls } from '../../service/http/web-calls.js'
import type { MemberId } from '../../util/branded.js'
import { boundAddress, listen } from '../../util/net.js'
import type { WorkerPorts } from '../messages.js'
import { isOwnRequest, isRowsPath } from '../origins.js'
import { type DevPair, devPairName } from './pair.js'

export type Guards = Pick<HttpTarget, 'hooks' | 'credentials' | 'canWatch'>

export async function openListeners(
  pair: DevPair,
  service: ParsedService<unknown>,
  guards: Guards,
): Promise<WorkerPorts> {
  const handler = createHttpHandler(httpTargetOf(pair, service, guards))
  const http = createHttpServer((request, response) => {
    const { url = '' } = request
    if (!isOwnRequest(request)) response.writeHead(403).end()
    else if (!isRowsPath(url.split('?', 1).join())) handler(request, response)
    else
      void pair
        .rowsControl()
        .then((control) =>
          serveRows(response, new URL(url, 'http://dev'), { access: 'write', control }),
        )
  })
  // `hotpair dev` could otherwise send a call on a connection that is being closed.
  http.keepAliveTimeout = 0
  const clients = createServer((socket) => {
    const link = SocketLink.accept(socket)
    const far = { isLocal: false, reset: () => socket.destroy() }
    link.handler = pair.accept(pair.primary?.id ?? 'a', link, far)
  })
  return { http: await open(http), client: await open(clients) }
}

async function open(server: Server): Promise<number> {
  await listen(server, { host: '127.0.0.1', port: 0 }, 'a loopback port')
  return boundAddress(server)?.port ?? 0
}

/** HTTP has a client of both members, so that even a request from curl outlasts a kill. */
function httpTargetOf(pair: DevPair, service: ParsedService<unknown>, guards: Guards): HttpTarget {
  const client = new ServiceClient({
    ...{ clock: pair.clock, createId: randomUUID, random: Math.random },
    ...{ token: '', isTrusted: true, isReliable: true, timeoutMs: defaultTimeoutMs },
    endpoints: (['a', 'b'] as const).map((name) => ({ name, dial: dialer(pair, name) })),
  })
  const [backlog, budget] = [new Backlog(systemClock), new TurnBudget(systemClock)]
  return {
    ...{ ...guards, service, backlog, budget },
    client: pair.createTracer('a').wrap(client),
    ...{ origins: undefined, behindTlsProxy: false, lenientArguments: false },
    member: {
      get current() {
        return pair.primary?.server.current
      },
    },
    releaseKey: (key, caller) => client.releaseKey(key, caller),
    greeting: { pair: devPairName, keyRetentionMs: service.limits.keyRetentionMs },
    viewers: new Viewers({ client, backlog, budget, maxViewers: 10_000 }),
    bodies: new Bodies(parseLimits(undefined).inputBytes),
    webCalls: new WebCalls(),
    load: { isProgressing: false, onSocket() {} },
    statistics: new Statistics(service),
  }
}

function dialer(pair: DevPair, id: MemberId): Dial {
  return (handler) =>
    LocalLink.pair(
      (arrive) => pair.clock.nextTurn(arrive),
      handler,
      (far) => pair.accept(id, far, { isLocal: true, reset: () => far.close() }),
    )
}
