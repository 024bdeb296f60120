import {
  isSagaPaused,
  type PausedBy,
  readPauses,
  listSagas as readSagas,
  type SagaSummary,
  sagaNamesInternalLast,
} from '../../blocks/saga/inspect.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { resumeAdvice } from '../queue/control-target.ts'
import { describeHold, describeStatus, formatAgo, formatIso, tones } from './format-saga.ts'

export interface ListSagasOptions extends GlobalOptions {
  readonly state?: SagaSummary['state']
  readonly key?: string
  readonly after?: string
  readonly newestFirst?: boolean
  readonly limit: number
}

type ListedRun = SagaSummary & { readonly pausedBy?: PausedBy | undefined }

/** Implements `dure saga list`. It lists the runs of the saga named `only`, or of all sagas if `only` is undefined. */
export async function listSagas(
  context: CommandContext,
  only: string | undefined,
  options: ListSagasOptions,
): Promise<void> {
  if (options.after !== undefined && only === undefined)
    refuseArgument('--after needs the name of a saga', 'for example: dure saga list trip --after o-17')
  const found: ListedRun[] = []
  const paused: string[] = []
  let count = 0
  await withStore(context, options, 'saga list', async (store) => {
    const { timeoutMs, state, key, after, newestFirst, json, limit } = options
    for await (const name of only === undefined ? sagaNamesInternalLast(store, { timeoutMs }) : [only]) {
      if (await isSagaPaused(store, name, { timeoutMs })) paused.push(name)
      const pauseOf = await readPauses(store, name, { timeoutMs })
      for await (const run of readSagas({ store, runtime: nodeTime }, name, {
        timeoutMs,
        state,
        key,
        after,
        newestFirst,
        limit: limit + 1,
      })) {
        if (count++ >= limit) return
        const saga = { ...run, pausedBy: await pauseOf(run) }
        // JSON lines are streamed, because there may be many.
        if (json) await writeJson(context, sagaToJson(saga))
        else found.push(saga)
      }
    }
  })
  if (options.json) return
  for (const name of paused) say(context, `${name} is paused: ${resumeAdvice({ kind: 'saga', name })}`)
  if (count === 0) return say(context, `no saga${options.state === undefined ? '' : ` is ${options.state}`}`)
  const columns = ['SAGA', 'STATE', 'STARTED', ''].map((title) => ({ title, align: 'left' as const }))
  const rows = found.map((saga): Cell[] => [
    { text: printable(`${saga.saga}/${saga.id}`) },
    saga.pausedBy === undefined
      ? { text: saga.state, tone: tones[saga.state] }
      : {
          text: `${saga.state}, ${saga.pausedBy} paused`,
          tone: saga.state === 'stuck' ? tones.stuck : 'warn',
        },
    { text: formatAgo(saga.startedAtMs) },
    { text: `${saga.state === 'stuck' ? `${describeHold(saga)}; ` : ''}${describeStatus(saga)}` },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
  if (count === found.length) return
  const { id, cursor = id } = found.at(-1)!
  const nextPage = only === undefined ? '' : `, or continue with --after ${printable(shellQuote(cursor))}`
  say(context, `there are more: raise --limit${nextPage}`)
}

export const sagaToJson = ({ startedAtMs, endedAtMs, dueAtMs, retryAtMs, ...rest }: ListedRun) => ({
  ...rest,
  startedAt: formatIso(startedAtMs),
  ...(endedAtMs !== undefined && { endedAt: formatIso(endedAtMs) }),
  ...(dueAtMs !== undefined && { dueAt: formatIso(dueAtMs) }),
  ...(retryAtMs !== undefined && { retryAt: formatIso(retryAtMs) }),
})
