import type { Totals } from './totals.ts'

export type StoreCounts = Readonly<Record<keyof Totals, number>>

/** In the order in which the overview shows them. */
export const NO_COUNTS: StoreCounts = {
  jobs_waiting: 0,
  jobs_running: 0,
  events_behind: 0,
  dead_letters: 0,
  sagas_open: 0,
  sagas_stuck: 0,
}

export interface StoreRow {
  readonly number: number
  /** It is `unknown` until all servers have responded or timed out, and `unreadable` if counting has failed. */
  readonly state: 'open' | 'moving' | 'unavailable' | 'unknown' | 'unreadable'
  /** For an unavailable store, where it was last seen. */
  readonly server?: string | undefined
  readonly problem?: string | undefined
  readonly counts?: StoreCounts | undefined
}

/** The response of `GET /v1/stores`. */
export interface StoresOverview {
  /** Why the states of the stores could not be read. */
  readonly error?: string | undefined
  readonly servers: readonly { readonly name: string; readonly error?: string }[]
  readonly stores: readonly StoreRow[]
}

export interface ServerGroup {
  /** Undefined for the stores whose server is not known. */
  readonly name: string | undefined
  readonly error?: string
  readonly stores: readonly StoreRow[]
}

/** Groups the stores by server. The servers that need an operator come first. */
export function byServer({ servers, stores }: StoresOverview): ServerGroup[] {
  const groups: ServerGroup[] = [...servers]
    .map((server) => ({ ...server, stores: stores.filter((store) => store.server === server.name) }))
    .sort((left, right) => Number(right.error !== undefined) - Number(left.error !== undefined))
  const others = stores.filter(({ server }) => !servers.some(({ name }) => name === server))
  if (others.length === 0) return groups
  const silent = servers.filter(({ error }) => error !== undefined).length
  return [...groups.slice(0, silent), { name: undefined, stores: others }, ...groups.slice(silent)]
}

/** The sum over the stores that have counts. */
export const totalOf = (stores: readonly StoreRow[], name: keyof StoreCounts): number =>
  stores.reduce((total, { counts }) => total + (counts?.[name] ?? 0), 0)
