/** Gives a connector access to its member, and keeps the problems that it reports. */

import type { ConnectorHost } from '../api/connector.js'
import { ClosedError, type ErrorCode, type PairError } from '../api/errors.js'
import type { Role } from '../api/events.js'
import type { ProblemKind, ProblemMessages } from '../api/problems.js'
import type { Config } from '../config/index.js'
import type { Server } from '../server/server.js'

const problemKinds: { readonly [Code in ErrorCode]?: ProblemKind } = {
  ERR_HOTPAIR_BROKER_UNREACHABLE: 'broker-unreachable',
  ERR_HOTPAIR_BROKER_REFUSED: 'broker-refused',
}

interface Owner<State> {
  readonly server: Server<State>
  readonly health: { connectorProblems: ProblemMessages; isBrokerLost: boolean }
  fault(error: PairError): void
}

/**
 * `roleOf` returns undefined once the member is closing. Faults wait for `opened`, so that the
 * caller's listeners receive them.
 */
export function connectorHostOf<State>(
  { pair, member, limits }: Config<State>,
  owner: Owner<State>,
  roleOf: () => Role | undefined,
  opened: Promise<void>,
): ConnectorHost {
  const { server } = owner
  const problems = new Map<string, PairError>()
  const report = (error: PairError) => void opened.then(() => owner.fault(error))
  const isCutOff = (part: string) => (problems.get(part)?.code ?? '') in problemKinds
  return {
    pair,
    member,
    inputBytes: limits.inputBytes,
    role() {
      const role = roleOf()
      return role === 'primary' || role === 'standby' ? role : undefined
    },
    maySend: () => server.maySend,
    receive({ data, source, seq }, answer) {
      if (roleOf() === undefined) answer.reject(new ClosedError())
      else server.receive({ data, source, seq, answer, forward: undefined })
    },
    position: (source) => server.sources.position(source),
    streamSources: () => server.sources.streams(),
    hasMessages: () => server.sources.hasMessages,
    brokerTime: (source) => server.sources.brokerTime(source),
    matches: (source, seq, data) => !server.sources.differs(source, seq, data),
    origin: () => server.origin,
    formerOutputs: (channel) => server.formerOutputs(channel),
    setProblem(part, error) {
      const previous = problems.get(part)
      if (error === previous) return
      if (error === undefined) problems.delete(part)
      else problems.set(part, error)
      // The connection's problem, or else the earliest of a kind, is the likeliest cause of the others.
      const entries = [problems.get('connection') ?? [], ...problems.values()]
        .flat()
        .reverse()
        .map(({ code, message }) => [problemKinds[code] ?? 'stream-unusable', message])
      owner.health.connectorProblems = Object.fromEntries(entries)
      // Until the primary has begun a stream, its standby does not try to read it.
      owner.health.isBrokerLost =
        isCutOff('connection') || (isCutOff('input') && server.sources.streams().length > 0)
      if (error !== undefined && error.code !== previous?.code) report(error)
    },
    report,
  }
}
