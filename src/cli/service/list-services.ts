import { Dure } from '../../app/dure.ts'
import { hasCode } from '../../blocks/core/classify-error.ts'
import { downServices, type ServiceSummary, serviceNames } from '../../blocks/service/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, type Column, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'

interface ListServicesOptions extends GlobalOptions {
  readonly down?: boolean
}

interface ListedService {
  readonly name: string
  /** The registered instances, or the last ones of a service that is down. */
  readonly instances: ServiceSummary['instances']
  readonly isDown: boolean
}

const columns: readonly Column[] = [
  ...['SERVICE', 'URL', 'PROCESS'].map((title) => ({ title, align: 'left' as const })),
  { title: 'FOR', align: 'right' },
]

/** Implements `dure service list`. */
export async function listServices(context: CommandContext, options: ListServicesOptions): Promise<void> {
  const [services, down] = await withStore(context, options, 'service list', async (store) => {
    if (options.down) return [await readDown(store, options), []]
    const registered = await readRegistered(store, options)
    if (options.json) return [registered, []]
    const down = await readDown(store, options).catch((error: unknown) => {
      if (!hasCode(error, 'forbidden')) throw error
      say(context, 'services that are down are not listed, because this user may not read their records')
      return []
    })
    return [registered, down]
  })
  if (options.json) {
    for (const { name, instances } of services) {
      for (const { id, url, by, since } of instances) {
        await writeJson(context, { service: name, id, url, by, since: new Date(since).toISOString() })
      }
    }
    return
  }
  if (services.length > 0)
    await writeData(context, renderTable(columns, services.flatMap(rowsOf), context.styles.stdout))
  else say(context, options.down ? 'no service is down' : 'no service instance is registered')
  // Scripts take each line of stdout for a live instance, so these go to stderr.
  for (const { name, instances } of down) {
    const text = `${name} is down: its last instance, ${instances.at(-1)!.url}, stopped without deregistering`
    say(context, context.styles.stderr('bad', printable(text)))
  }
}

async function readRegistered(store: KeyValueStore, { timeoutMs }: GlobalOptions): Promise<ListedService[]> {
  const dure = new Dure(store)
  const found: ListedService[] = []
  for await (const name of serviceNames(store, { timeoutMs }))
    found.push({ name, instances: await dure.service(name).instances({ timeoutMs }), isDown: false })
  return found
}

const readDown = async (store: KeyValueStore, { timeoutMs }: GlobalOptions): Promise<ListedService[]> =>
  [...(await downServices(store, { timeoutMs }))].map(([name, instances]) => ({
    name,
    instances,
    isDown: true,
  }))

const rowsOf = ({ name, instances, isDown }: ListedService): Cell[][] =>
  instances.map(({ url, by, since }, at) => [
    { text: at === 0 ? printable(name) : '' },
    { text: printable(url) },
    { text: printable(by) },
    isDown ? { text: 'down', tone: 'bad' } : { text: formatDuration(Math.max(0, Date.now() - since)) },
  ])
