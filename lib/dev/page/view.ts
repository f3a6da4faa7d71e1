/** What the page gets from `GET /dev/status`. Types only. */

export interface PairView {
  /** A killed member is `down`. */
  readonly roles: { readonly a: string; readonly b: string }
  readonly isPaired: boolean
  readonly commands: readonly string[]
  readonly queries: readonly string[]
  /** Shortened, for people to read. */
  readonly state: string
  /** A failed save, and what the status of a deployed primary would list. */
  readonly problems: readonly string[]
  readonly takesMessages: boolean
  readonly hasTables: boolean
  readonly timers: number
  readonly effects: number
}

export interface LogEntry {
  readonly type: 'listening' | 'loaded' | 'role' | 'note' | 'error' | 'call' | 'output'
  readonly message: string
  /** A call's argument and result, shortened. */
  readonly values?: string
  readonly code?: string | undefined
}

export interface DevStatus {
  readonly module: string
  /** Why the code on the disk is not running. */
  readonly error: string | undefined
  readonly condition: 'running' | 'loading' | 'blocked' | 'stopped'
  /** The last that is known. */
  readonly pair: PairView | undefined
  readonly log: readonly LogEntry[]
  /** With the outputs. Apart from `log`, where they would soon displace an error. */
  readonly calls: readonly LogEntry[]
}
