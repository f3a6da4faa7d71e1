/** A map from intervals of strings to values, which finds the intervals around a point. It is a treap. */

/** Includes `from`, but not `to`. */
export interface Interval {
  readonly from: string
  readonly to: string
}

interface Node<Value> extends Interval {
  readonly value: Value
  /** No descendant has a higher one. */
  readonly priority: number
  /** The highest `to` in this subtree. */
  end: string
  left: Tree<Value>
  right: Tree<Value>
}

type Tree<Value> = Node<Value> | undefined

export class IntervalTree<Value> {
  #root: Tree<Value>
  /** The state of a xorshift generator, so that simulations repeat. */
  #priority = 1

  get(interval: Interval): Value | undefined {
    let node = this.#root
    while (node && !isSame(interval, node)) node = node[sideOf(interval, node)]
    return node?.value
  }

  /** The interval must be absent. */
  add({ from, to }: Interval, value: Value): void {
    let priority = this.#priority
    priority ^= priority << 13
    priority ^= priority >>> 17
    priority ^= priority << 5
    this.#priority = priority
    const node = { from, to, value, priority, end: to, left: undefined, right: undefined }
    this.#root = insert(this.#root, node)
  }

  delete(interval: Interval): void {
    this.#root = remove(this.#root, interval)
  }

  /** Removes the intervals that include `point`, and returns their values. */
  take(point: string): Value[] {
    const found: Node<Value>[] = []
    collect(this.#root, point, found)
    for (const node of found) this.delete(node)
    return found.map(({ value }) => value)
  }
}

function isSame(interval: Interval, node: Node<unknown>): boolean {
  return interval.from === node.from && interval.to === node.to
}

function sideOf({ from, to }: Interval, node: Node<unknown>): 'left' | 'right' {
  return (from === node.from ? to < node.to : from < node.from) ? 'left' : 'right'
}

function withEnd<Value>(node: Node<Value>): Node<Value> {
  const { left, right, to } = node
  node.end = left && left.end > to ? left.end : to
  if (right && right.end > node.end) node.end = right.end
  return node
}

function insert<Value>(tree: Tree<Value>, node: Node<Value>): Node<Value> {
  if (tree === undefined) return node
  const side = sideOf(node, tree)
  const child = insert(tree[side], node)
  tree[side] = child
  if (child.priority <= tree.priority) return withEnd(tree)
  const otherSide = side === 'left' ? 'right' : 'left'
  tree[side] = child[otherSide]
  child[otherSide] = withEnd(tree)
  return withEnd(child)
}

function remove<Value>(tree: Tree<Value>, interval: Interval): Tree<Value> {
  if (tree === undefined) return undefined
  if (isSame(interval, tree)) return merge(tree.left, tree.right)
  const side = sideOf(interval, tree)
  tree[side] = remove(tree[side], interval)
  return withEnd(tree)
}

function merge<Value>(left: Tree<Value>, right: Tree<Value>): Tree<Value> {
  if (left === undefined || right === undefined) return left ?? right
  if (left.priority > right.priority) {
    left.right = merge(left.right, right)
    return withEnd(left)
  }
  right.left = merge(left, right.left)
  return withEnd(right)
}

function collect<Value>(tree: Tree<Value>, point: string, found: Node<Value>[]): void {
  for (let node = tree; node && point < node.end; node = node.right) {
    collect(node.left, point, found)
    if (point < node.from) return
    if (point < node.to) found.push(node)
  }
}
