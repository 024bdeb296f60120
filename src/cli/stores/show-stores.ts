import { serverNameOf } from '../../drivers/postgres/postgres-url.ts'
import { readStatus } from '../../engines/postgres/stores/lineage.ts'
import type { ServerStatus, StoreStatus, StoresStatus } from '../../engines/postgres/stores/survey.ts'
import { counted, namedList } from '../../foundation/text/counted.ts'
import { redactPasswords } from '../../foundation/text/redact.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { findStores } from './find-stores.ts'
import { serversOf } from './servers.ts'

const columns = ['SERVER', 'ADDRESS', 'STATE', 'OPEN', 'STORES'].map((title) => ({
  title,
  align: title === 'OPEN' ? ('right' as const) : ('left' as const),
}))

/** Implements `dure stores status`. */
export async function showStores(context: CommandContext, options: GlobalOptions): Promise<void> {
  await using found = await findStores(serversOf(context.shell.env, options, 'stores status'))
  const status = await readStatus(found.survey, found.count)
  const { servers, stores } = status
  const open = stores.filter(({ state }) => state === 'open')
  if (open.length < stores.length) context.exitCode = exitCodes.unavailable
  else if (stores.some(({ problem }) => problem !== undefined)) context.exitCode = exitCodes.no
  if (options.json) return writeJson(context, status)

  const rows = servers.map((server) => rowOf(server, found.servers[server.name]!, stores))
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
  const style = context.styles.stderr
  const summary = `${open.length} of ${counted(stores.length, 'store')} ${open.length === 1 ? 'is' : 'are'} open`
  const notices = noticesOf(status).map(({ text, tone }) => style(tone, printable(redactPasswords(text))))
  for (const { notice } of stores) if (notice !== undefined) notices.push(printable(notice))
  if (
    open.some(
      ({ keptCopies, problem, notice }) => keptCopies !== undefined && (problem ?? notice) === undefined,
    )
  )
    notices.push('Run dure stores prune after the next backup, to remove the kept copies')
  say(context, ['', ...notices, style('quiet', summary)].join('\n'))
}

function rowOf({ name, error }: ServerStatus, url: string, all: readonly StoreStatus[]): Cell[] {
  const stores = all.filter(({ server }) => server === name)
  const numbersOf = (wanted: StoreStatus['state']): string =>
    stores.flatMap(({ number, state }) => (state === wanted ? [number] : [])).join(' ')
  const notOpen = (['moving', 'unavailable'] as const).map(
    (state) => numbersOf(state) && `(${state}: ${numbersOf(state)})`,
  )
  const kept = all.flatMap(({ number, keptCopies }) =>
    keptCopies?.some(({ server }) => server === name) ? [number] : [],
  )
  return [
    { text: name },
    { text: printable(serverNameOf(url)), tone: 'quiet' },
    error === undefined ? { text: 'up', tone: 'good' } : { text: 'down', tone: 'bad' },
    { text: error === undefined ? String(stores.filter(({ state }) => state === 'open').length) : '' },
    {
      text: [numbersOf('open'), ...notOpen, kept.length > 0 && `(kept: ${kept.join(' ')})`]
        .filter(Boolean)
        .join(' '),
    },
  ]
}

/** An outage gives many stores the same problem, which is printed once. */
function noticesOf({ servers, stores }: StoresStatus): { text: string; tone: 'bad' | 'warn' }[] {
  const troubled = stores.filter(({ problem }) => problem !== undefined)
  const groups = new Map<string, StoreStatus[]>()
  for (const store of troubled) {
    const cause = store.problem!.replace(`store ${store.number} `, '')
    groups.getOrInsert(cause, []).push(store)
  }
  const ofStores = [...groups.values()].map(([first, ...others]) => {
    const numbers = others.map(({ number }) => number)
    const same = numbers.length === 0 ? '' : `. The same holds for ${namedList('store', numbers)}`
    return {
      text: `${first!.problem}${same}`,
      tone: first!.state === 'unavailable' ? 'bad' : 'warn',
    } as const
  })
  const ofServers = servers
    .filter(({ error }) => error !== undefined && !troubled.some(({ problem }) => problem!.includes(error)))
    .map(
      ({ name, error }) =>
        ({ text: `the server ${name} does not respond (${error})`, tone: 'warn' }) as const,
    )
  return [...ofStores, ...ofServers]
}
