import type { CallsJson } from '../../../server/traces/traces-json.ts'

type Calls = readonly Pick<CallsJson, 'from' | 'to'>[]

export interface GridPosition {
  /** The service's column in the graph. Callers are to the left of the services that they call. */
  readonly column: number
  readonly row: number
}

/** Assigns each service a grid position. A service in `before` keeps its position unless its column has changed. */
export function layOutServices(
  calls: Calls,
  before: ReadonlyMap<string, GridPosition>,
): ReadonlyMap<string, GridPosition> {
  const columns = columnsOf(calls)
  const places = new Map<string, GridPosition>()
  const taken = new Set<string>()
  const put = (name: string, column: number, row: number): void => {
    places.set(name, { column, row })
    taken.add(`${column}/${row}`)
  }
  for (const [name, column] of columns) {
    const known = before.get(name)
    if (known?.column === column) put(name, column, known.row)
  }
  for (const name of [...columns.keys()].sort()) {
    if (places.has(name)) continue
    const column = columns.get(name)!
    let row = 0
    while (taken.has(`${column}/${row}`)) row++
    put(name, column, row)
  }
  return places
}

/** The column of each service: the length of the longest call path to it. Edges that close a cycle are ignored. */
function columnsOf(calls: Calls): ReadonlyMap<string, number> {
  const callers = new Map<string, string[]>()
  for (const { from, to } of calls) {
    callers.set(from, callers.get(from) ?? [])
    callers.set(to, [...(callers.get(to) ?? []), from])
  }
  const columns = new Map<string, number>()
  const open = new Set<string>()
  const columnOf = (name: string): number => {
    const known = columns.get(name)
    if (known !== undefined) return known
    open.add(name)
    const before = callers.get(name)!.filter((caller) => !open.has(caller))
    const column = Math.max(0, ...before.map((caller) => columnOf(caller) + 1))
    open.delete(name)
    columns.set(name, column)
    return column
  }
  for (const name of [...callers.keys()].sort()) columnOf(name)
  return columns
}
