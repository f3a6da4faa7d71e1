/** DOM helpers. Text is always inserted as text, never as markup. */

/** The first element under `root` that matches. Throws if there is none, or of another type. */
export function find<Found extends Element = HTMLElement>(
  root: ParentNode,
  selector: string,
  type?: abstract new () => Found,
): Found {
  const found = root.querySelector<Found>(selector)
  if (found === null || !(found instanceof (type ?? Element))) {
    throw new Error(`the page has no ${selector}`)
  }
  return found
}

export function cloneTemplate(id: string): DocumentFragment {
  return document.importNode(find(document, `template#${id}`, HTMLTemplateElement).content, true)
}

/** Skips unchanged text, which would be repainted and announced by screen readers again. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text
}

/** Shows the symbol `shape-NAME` of index.html. */
export function setShape(svg: Element, name: string): void {
  const use = find(svg, 'use', SVGUseElement)
  const href = `#shape-${name}`
  if (use.getAttribute('href') !== href) use.setAttribute('href', href)
}

export function create(
  tag: string,
  { text, className }: { readonly text?: string; readonly className?: string } = {},
  ...children: readonly Element[]
): HTMLElement {
  const element = document.createElement(tag)
  if (text !== undefined) element.textContent = text
  if (className !== undefined) element.className = className
  element.append(...children)
  return element
}

/** Adds or removes children until `parent` has `count`, and returns them. */
export function resizeChildren(
  parent: Element,
  count: number,
  createChild: () => Element,
): readonly Element[] {
  while (parent.childElementCount > count) parent.lastElementChild?.remove()
  while (parent.childElementCount < count) parent.append(createChild())
  return [...parent.children]
}

/** Gives `parent` one child per text. Missing children are created as `tag` elements. */
export function setTexts(parent: Element, tag: string, texts: readonly string[]): void {
  const children = resizeChildren(parent, texts.length, () => create(tag))
  for (const [index, child] of children.entries()) setText(child, texts[index] ?? '')
}

/** Fills a table's body. The first text of each row is its heading. */
export function setRows(body: Element, rows: readonly (readonly string[])[]): void {
  const children = resizeChildren(body, rows.length, () => create('tr', {}, create('th')))
  for (const [index, child] of children.entries()) setTexts(child, 'td', rows[index] ?? [])
}

interface Bar {
  readonly name: string
  /** 1 is full. */
  readonly usage: number
  readonly text: string
  readonly isHigh: boolean
}

export function setBars(list: Element, bars: readonly Bar[]): void {
  const createRow = () =>
    create('li', {}, create('span'), create('i', {}, create('i')), create('b'))
  const rows = resizeChildren(list, bars.length, createRow)
  for (const [index, { name, usage, text, isHigh }] of bars.entries()) {
    const row = rows[index]
    if (row === undefined) continue
    setText(find(row, 'span'), name)
    setText(find(row, 'b'), text)
    row.classList.toggle('high', isHigh)
    find(row, 'i > i').style.width = `${Math.min(1, usage) * 100}%`
  }
}
