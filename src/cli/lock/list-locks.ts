import { inOrder, type Place, readPlace, type Space, spaceRange } from '../../blocks/lock/place.ts'
import { groupBy } from '../../foundation/group-by.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { formatDuration } from '../output/format.ts'
import { printable } from '../output/style.ts'
import { type Cell, renderTable } from '../output/table.ts'

/** `dure lock list`, `dure election list`: who holds what, and who waits for it, in the order in which they get it. */
export async function listPlaces(
  context: CommandContext,
  options: GlobalOptions,
  what: 'lock' | 'election',
): Promise<void> {
  const places = await withStore(context, options, `${what} list`, (store) =>
    read(store, `+${what}`, options),
  )
  const queues = [...groupBy(places, ({ name }) => name)].map(([name, found]) => ({
    name,
    places: inOrder(found),
  }))
  if (options.json) {
    for (const { name, places } of queues) {
      const shown = (state: Place['state']) =>
        places
          .filter((place) => place.state === state)
          .map(({ by, since, version }) => ({
            by,
            since: new Date(since).toISOString(),
            ...(state === 'holds' && { token: version }),
          }))
      await writeJson(context, {
        name,
        permits: places[0]!.permits,
        holds: shown('holds'),
        waits: shown('waits'),
      })
    }
    return
  }
  if (queues.length === 0)
    return say(context, `nobody has or wants ${what === 'lock' ? 'a lock' : 'to lead'}`)
  const [holds, waits] = what === 'lock' ? ['holds', 'waits'] : ['leads', 'stands by']
  const rows = queues.flatMap(({ name, places }) =>
    places.map((place, at): Cell[] => [
      { text: at === 0 ? printable(name) : '' },
      place.state === 'holds' ? { text: holds!, tone: 'good' } : { text: waits!, tone: 'quiet' },
      { text: printable(place.by) },
      { text: formatDuration(Math.max(0, Date.now() - place.since)) },
    ]),
  )
  const columns = [what.toUpperCase(), '', 'WHO', 'FOR'].map((title, at) => ({
    title,
    align: at === 3 ? ('right' as const) : ('left' as const),
  }))
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}

async function read(store: KeyValueStore, space: Space, { timeoutMs }: GlobalOptions): Promise<Place[]> {
  const places: Place[] = []
  for await (const row of store.range(spaceRange(space), { timeoutMs })) places.push(readPlace(row))
  return places
}
