/** The page of `hotpair dev`. Text is always inserted as text, never as markup. */

import type { DevStatus, LogEntry, PairView } from './view.js'

const pollMs = 250

const conditions: Readonly<Record<DevStatus['condition'], string>> = {
  running: 'is running, and reloads when you save it',
  loading: 'is loading',
  blocked: 'is at a breakpoint, or busy',
  stopped: 'is not running',
}

function byId(id: string): HTMLElement {
  const found = document.getElementById(id)
  if (found === null) throw new Error(`the page has no #${id}`)
  return found
}

const fieldValue = (id: string): string => String(Reflect.get(byId(id), 'value')).trim()

/** What each element shows. Drawing it again would end a selection, or close an open list. */
const shown = new Map<string, string>()

function show<Data>(id: string, data: Data, draw?: (data: Data) => readonly Node[]): void {
  const key = JSON.stringify(data)
  if (shown.get(id) !== key) byId(id).replaceChildren(...(draw?.(data) ?? [String(data)]))
  shown.set(id, key)
}

function drawNames(kinds: Pick<PairView, 'commands' | 'queries'>): readonly Node[] {
  const chosen = fieldValue('name')
  return Object.entries(kinds).map(([label, names]) => {
    const group = Object.assign(document.createElement('optgroup'), { label })
    for (const name of names) {
      const path = `/${label}/${encodeURIComponent(name)}`
      group.append(new Option(name, path, path === chosen, path === chosen))
    }
    return group
  })
}

function drawEntry({ type, code, message, values }: LogEntry): Node {
  return Object.assign(document.createElement('pre'), {
    className: type === 'error' ? 'failed' : '',
    textContent: (code ? `${code}: ${message}` : message) + (values ? `\n  ${values}` : ''),
  })
}

function enableFailovers(isEnabled: boolean): void {
  for (const id of ['kill', 'swap']) byId(id).toggleAttribute('disabled', !isEnabled)
}

function render({ module, condition, error, pair, log, calls }: DevStatus): void {
  show('source', `${module} ${conditions[condition]}`)
  show('problem', [error ?? [], pair?.problems ?? []].flat().join('\n\n'))
  show('calls', calls, (entries) => entries.map(drawEntry).reverse())
  show('entries', log, (entries) => entries.map(drawEntry).reverse())
  enableFailovers(condition === 'running' && pair?.isPaired === true)
  if (pair === undefined) return
  for (const [id, last] of Object.entries(pair.roles)) {
    const role = condition === 'stopped' ? 'down' : last
    show(`role-${id}`, `${id} is ${role}`)
    byId(`role-${id}`).dataset['role'] = role
  }
  show('name', { commands: pair.commands, queries: pair.queries }, drawNames)
  show('state', pair.state)
  byId('messages').hidden = !pair.takesMessages
  byId('state').hidden = pair.hasTables
  byId('grid').hidden = !pair.hasTables
  if (pair.hasTables && condition === 'running') byId('grid').dispatchEvent(new Event('refresh'))
  show('pending', `timers: ${pair.timers}, pending effects: ${pair.effects}`)
}

async function poll(): Promise<void> {
  try {
    render(await (await fetch('/dev/status')).json())
  } catch {
    show('source', '')
    show('problem', 'hotpair dev is not running. This page continues when you start it again.')
    enableFailovers(false)
  }
  setTimeout(poll, pollMs)
}

function showResult(text: string, hasFailed = false): void {
  show('result', text)
  byId('result').classList.toggle('failed', hasFailed)
}

async function post(path: string, init: RequestInit = {}): Promise<void> {
  try {
    const response = await fetch(path, { method: 'POST', ...init })
    const { result, code, declared = code, detail, data } = await response.json()
    const json = JSON.stringify(response.ok ? result : data, undefined, 2) ?? ''
    if (!response.ok) showResult(`${declared}: ${detail}\n${json}`, true)
    else if (json !== '') showResult(json)
  } catch (error) {
    showResult(String(error), true)
  }
}

byId('call').addEventListener('submit', (event) => {
  event.preventDefault()
  const token = fieldValue('caller')
  const headers = token ? { authorization: `Bearer ${token}` } : {}
  showResult('Waiting for the result…')
  void post(`/dev/call${fieldValue('name')}`, { headers, body: fieldValue('args') })
})
byId('publish').addEventListener('submit', (event) => {
  event.preventDefault()
  showResult('')
  void post(`/dev/publish/${encodeURIComponent(fieldValue('topic'))}`, { body: fieldValue('data') })
})
byId('kill').addEventListener('click', () => void post('/dev/kill'))
byId('swap').addEventListener('click', () => void post('/dev/switchover'))
byId('reset').addEventListener('click', () => {
  if (confirm('Discard the state, and start again?')) void post('/dev/reset')
})
void poll()
