/**
 * Members with two application versions, on real sockets: which of them pair, what the status
 * shows, and the fault when a state cannot be migrated.
 */

import { type Output, type PlainApp, type RefusedEvent, sharedState } from 'hotpair'
import t from 'tap'
import { eventually, soon } from '../support/timing.js'
import {
  type Count,
  collect,
  echo,
  nextEvent,
  open,
  optionsOf,
  portsOfPair,
  startAlone,
} from './support.js'

/** Keeps the texts under another name, and shouts what does not begin with a digit. */
interface Loud {
  readonly said: string[]
}

function loud(outputs: Output[]): PlainApp<Loud> {
  return {
    init: () => ({ said: [] }),
    migrate(state, fromVersion) {
      const texts: unknown = Reflect.get(Object(state), 'texts')
      if (fromVersion !== '1' || !Array.isArray(texts)) throw new Error('it is too old')
      return { said: texts.map(String) }
    },
    process(state, { data }, ctx) {
      const text = Buffer.from(data).toString()
      state.said.push(text)
      ctx.send(/^\d/.test(text) ? data : Buffer.from(text.toUpperCase()))
    },
    deliver: (output) => void outputs.push(output),
  }
}

t.test('a pair is upgraded without a stop, and compared on the way', async (t) => {
  const ports = await portsOfPair()
  const outputs: Output[] = []
  const first = await open(t, optionsOf('a', ports, echo(outputs), { appVersion: '1' }))
  await startAlone(first)
  await first.receive(Buffer.from('one'))

  const second = await open(t, optionsOf('b', ports, loud(outputs), { appVersion: '2' }))
  await soon(Promise.all([first.until('paired'), second.until('standby')]), 'they pair')
  t.same(
    second.read(({ said }) => [...said]),
    ['one'],
    'the state was migrated',
  )
  await first.receive(Buffer.from('two'))
  await first.receive(Buffer.from('3'))
  const noDifference = { compared: undefined, awaitsHandover: false, missingCommands: [] }
  t.same(first.status().mixed, { versions: { appVersion: '2' }, ...noDifference })
  const isCompared = () => second.status().mixed?.compared?.alike === 1
  await eventually(isCompared, 'what both say is compared')
  t.same(second.status().mixed?.compared, { alike: 1, otherwise: 1, firstOtherwise: 2 })
  const faults = [...collect(first, 'fault'), ...collect(second, 'fault')]

  await soon(first.switchover(), 'the switchover to version 2')
  t.same(second.status().mixed, { versions: { appVersion: '1' }, ...noDifference })
  await second.receive(Buffer.from('three'))
  t.equal(second.mode, 'paired', 'the former version follows')
  await soon(second.switchover(), 'and is given it back')
  await first.receive(Buffer.from('four'))
  await eventually(() => outputs.length >= 5, 'the last output leaves')
  t.same(
    outputs.map(({ number, data }) => `${number}: ${Buffer.from(data)}`),
    ['1: one', '2: two', '3: 3', '4: THREE', '5: four'],
  )
  t.equal(new Set(outputs.map(({ history }) => history)).size, 1)
  t.same(faults, [])
})

t.test(
  'a version that cannot migrate gets no state from another version, and a fault says so',
  async (t) => {
    const ports = await portsOfPair()
    const primary = await open(t, optionsOf('a', ports, loud([]), { appVersion: '2' }))
    await startAlone(primary)
    const faults = collect(primary, 'fault')
    const old = await open(t, optionsOf('b', ports, echo([]), { appVersion: '1' }))
    await soon(new Promise<void>((heard) => primary.on('fault', () => heard())), 'it is told')
    const [fault] = faults
    t.equal(fault?.error.code, 'ERR_HOTPAIR_MIGRATE')
    t.match(fault?.error.message, 'the peer runs version "1" without app.migrate')
    t.equal(old.role, 'loading')
    t.equal(primary.mode, 'solo')
  },
)

t.test('an error from migrate is reported, and no state is installed', async (t) => {
  const ports = await portsOfPair()
  const first = await open(t, optionsOf('a', ports, echo([]), { appVersion: '0' }))
  await startAlone(first)
  const second = await open(t, optionsOf('b', ports, loud([]), { appVersion: '2' }))
  const faults = collect(second, 'fault')
  await soon(new Promise<void>((heard) => second.on('fault', () => heard())), 'it is told')
  t.match(faults[0]?.error, {
    code: 'ERR_HOTPAIR_MIGRATE',
    message: 'app.migrate failed for the state of version "0": it is too old',
  })
  t.equal(first.mode, 'solo')
})

t.test('two versions without migrate are refused by name', async (t) => {
  const ports = await portsOfPair()
  const first = await open(t, optionsOf('a', ports, echo([]), { appVersion: '1' }))
  await startAlone(first)
  const isOfSettings = ({ code }: RefusedEvent) => code === 'ERR_HOTPAIR_PEER_SETTINGS'
  const refusal = nextEvent(first, 'refused', isOfSettings)
  const second = await open(t, optionsOf('b', ports, echo([]), { appVersion: '2' }))
  t.match((await refusal).message, /appVersion is "1" on a and "2"/)
  t.not(second.role, 'standby')
  t.equal(first.mode, 'solo')
})

t.test('a migrate that is no function, or beside a shared state, is refused', async (t) => {
  const ports = await portsOfPair()
  const app: PlainApp<Count> = { ...echo([]), migrate: () => ({ count: 0, texts: [] }) }
  Reflect.set(app, 'migrate', 7)
  await t.rejects(open(t, optionsOf('a', ports, app)), {
    code: 'ERR_HOTPAIR_CONFIG',
    message: 'app.migrate must be a function, not 7',
  })
  const migrate = () => {}
  const shared = { state: sharedState({ count: 'u32' }), process() {}, deliver() {}, migrate }
  await t.rejects(open(t, optionsOf('a', ports, shared)), {
    code: 'ERR_HOTPAIR_CONFIG',
    message: /^app.migrate cannot be used with app.state/,
  })
})
