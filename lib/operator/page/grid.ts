/**
 * `<row-grid>`: the rows of a table, a page at a time. The status page and that of `hotpair dev` both use
 * it. It loads when it gets the event `refresh`.
 */

import type { ExportEnd, ExportedRow, ExportHead, TableList } from '#lib/api/rows.js'
import { type Cell, cellsOf, columnsOf, shortened } from '../text/cells.js'
import { count } from '../text/format.js'
import { create, setText } from './dom.js'

const pageRows = 50
const maxCellLength = 80
const maxTitleLength = 4_000
const timeoutMs = 10_000

function control<Tag extends 'select' | 'input' | 'button'>(
  tag: Tag,
  properties: Readonly<Record<string, string>>,
): HTMLElementTagNameMap[Tag] {
  return Object.assign(document.createElement(tag), properties)
}

export class RowGrid extends HTMLElement {
  source: { readonly origin: string; readonly token?: string | undefined } = location
  readonly #table = control('select', { name: 'table' })
  readonly #index = control('select', { name: 'by' })
  readonly #prefix = control('input', { name: 'prefix', placeholder: 'c7 or ["c7", 3]' })
  readonly #reverse = control('input', { name: 'reverse', type: 'checkbox' })
  readonly #previous = control('button', { name: 'previous', textContent: 'Previous' })
  readonly #next = control('button', { name: 'next', textContent: 'Next' })
  readonly #message = create('output')
  readonly #rows = create('table')
  readonly #form = create(
    'form',
    {},
    create('label', { text: 'Table' }, this.#table),
    create('label', { text: 'Order' }, this.#index),
    create('label', { text: 'Prefix' }, this.#prefix),
    create('label', { text: 'Reverse' }, this.#reverse),
    control('button', { type: 'submit', textContent: 'Show' }),
  )
  /** The cursor of each page up to this one, but the first. */
  #cursors: string[] = []
  #nextCursor: string | undefined
  /** A refresh does not use a prefix that is still being typed. */
  #appliedPrefix = ''
  /** Drawing the same rows again would end a selection. */
  #shown = ''
  #loading: AbortController | undefined

  connectedCallback(): void {
    const frame = Object.assign(create('div', {}, this.#rows), { tabIndex: 0 })
    this.#form.hidden = true
    this.append(this.#form, frame, create('footer', {}, this.#message, this.#previous, this.#next))
    const restart = (event: Event) => {
      event.preventDefault()
      if (event.target === this.#table) this.#index.value = ''
      if (event.target instanceof HTMLSelectElement) this.#prefix.value = ''
      this.#appliedPrefix = this.#prefix.value
      this.#turnTo([])
    }
    for (const type of ['submit', 'change']) this.#form.addEventListener(type, restart)
    this.#previous.addEventListener('click', () => this.#turnTo(this.#cursors.slice(0, -1)))
    this.#next.addEventListener('click', () => {
      if (this.#nextCursor) this.#turnTo([...this.#cursors, this.#nextCursor])
    })
    this.addEventListener('refresh', () => this.#loading ?? void this.#load())
  }

  #turnTo(cursors: string[]): void {
    this.#cursors = cursors
    this.#nextCursor = undefined
    void this.#load()
  }

  async #load(): Promise<void> {
    const loading = new AbortController()
    const signal = AbortSignal.any([loading.signal, AbortSignal.timeout(timeoutMs)])
    this.#loading?.abort()
    this.#loading = loading
    try {
      const total = this.#showChoices(JSON.parse(await this.#get('', signal)))
      this.#showRows(await this.#get(`?${this.#query}`, signal), total)
    } catch (error) {
      if (loading.signal.aborted) return
      this.#shown = ''
      this.#nextCursor = undefined
      this.#rows.replaceChildren()
      setText(this.#message, `The rows cannot be shown: ${Object(error).message}`)
    }
    this.#loading = undefined
    this.#previous.disabled = this.#cursors.length === 0
    this.#next.disabled = this.#nextCursor === undefined
  }

  get #query(): URLSearchParams {
    const all = {
      ...{ table: this.#table.value, by: this.#index.value, prefix: this.#appliedPrefix },
      ...{ reverse: `${this.#reverse.checked}`, cursor: this.#cursors.at(-1) ?? '' },
      ...{ limit: `${pageRows}`, columns: 'true' },
    }
    return new URLSearchParams(Object.entries(all).filter(([, value]) => value !== ''))
  }

  async #get(search: string, signal: AbortSignal): Promise<string> {
    const { origin, token } = this.source
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
    const response = await fetch(`${origin}/rows${search}`, { headers, signal })
    if (response.ok) return response.text()
    const { detail, message = detail } = await response.json()
    throw new Error(message)
  }

  /** Returns the size of the chosen table. */
  #showChoices({ tables }: TableList): number {
    setOptions(
      this.#table,
      tables.map(({ name }) => [name, name]),
    )
    const { indexes = [], rows = 0 } = tables.find(({ name }) => name === this.#table.value) ?? {}
    const orders = indexes.map(
      ({ name, fields }) =>
        [fields.join() === name ? name : `${name}: ${fields.join(', ')}`, name] as const,
    )
    setOptions(this.#index, [['key', ''], ...orders])
    this.#form.hidden = false
    return rows
  }

  #showRows(text: string, total: number): void {
    const lines = text.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)))
    const { cursor, failure }: ExportEnd = lines.pop().end
    if (failure) throw new Error(failure.message)
    const head: ExportHead = lines.shift()
    const first = pageRows * this.#cursors.length
    const range = `Rows ${count(first + 1)} to ${count(first + lines.length)}`
    setText(
      this.#message,
      `${lines.length === 0 ? 'No rows' : range}. The table has ${count(total)}.`,
    )
    this.#nextCursor = cursor
    if (text === this.#shown) return
    this.#shown = text
    const titles = columnsOf(head).map((name) => create('th', { text: name }))
    const rows = lines.map((row: ExportedRow) =>
      create('tr', {}, ...cellsOf(row, head).map(drawCell)),
    )
    for (const [at, title] of titles.entries())
      title.className = rows[0]?.children[at]?.className ?? ''
    this.#rows.replaceChildren(
      create('thead', {}, create('tr', {}, ...titles)),
      create('tbody', {}, ...rows),
    )
  }
}

function drawCell({ text, isNumber }: Cell): HTMLElement {
  const cell = create('td', {
    text: shortened(text, maxCellLength),
    className: isNumber ? 'number' : '',
  })
  if (text.length > maxCellLength) cell.title = shortened(text, maxTitleLength)
  return cell
}

/** Leaves an unchanged list alone, which may be open. */
function setOptions(
  select: HTMLSelectElement,
  options: readonly (readonly [label: string, value: string])[],
): void {
  const { value: chosen, dataset } = select
  if (dataset['options'] === JSON.stringify(options)) return
  dataset['options'] = JSON.stringify(options)
  select.replaceChildren(
    ...options.map(
      ([label, value]) => new Option(label, value, value === chosen, value === chosen),
    ),
  )
}

customElements.define('row-grid', RowGrid)
