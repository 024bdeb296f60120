import type { Command } from 'commander'
import { type ListedIndex, listIndexes, UNINDEXED_ROWS_MAX } from '../../blocks/keyspace/inspect.ts'
import { checkKeyspace } from '../../blocks/keyspace/key-codec.ts'
import { Keyspace } from '../../blocks/keyspace/keyspace.ts'
import { counted } from '../../foundation/text/counted.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { sayWarning } from '../removal.ts'

/** The maximum number of duplicates that are printed for each index. The output of `--json` includes the others. */
const DUPLICATES_SHOWN_MAX = 5

export function addIndexCommands(program: Command, context: CommandContext): void {
  const index = withExamples(program.command('index'), [
    ['dure index list users', 'the indexes of a keyspace, and whether they are ready'],
    ['dure index drop users email', 'deletes an index that no program declares any more'],
  ]).description('secondary indexes: list, drop')
  index
    .command('list [keyspace]')
    .description('list the stored indexes, with their build progress, unindexed rows and known duplicates')
    .action((keyspace, _own, command) => list(context, keyspace, command.optsWithGlobals()))
  index
    .command('drop <keyspace> <index>')
    .description('delete an index, but no rows; a program that still declares it builds it again')
    .option('--yes', 'do not ask for confirmation')
    .action((keyspace, name, _own, command) => drop(context, keyspace, name, command.optsWithGlobals()))
}

async function list(
  context: CommandContext,
  only: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  if (only !== undefined) checkKeyspace(only)
  const found = await withStore(context, options, 'index list', (store) =>
    listIndexes({ store, runtime: nodeTime }, only, { timeoutMs: options.timeoutMs }),
  )
  if (options.json) {
    for (const index of found) await writeJson(context, index)
    return
  }
  if (found.length === 0)
    return say(context, `${only === undefined ? 'no keyspace has indexes' : `${only} has no indexes`}`)
  const columns = ['KEYSPACE', 'INDEX', 'UNIQUE', 'VERSION', 'STATE'].map((title) => ({
    title,
    align: 'left' as const,
  }))
  const rows = found.map((index): Cell[] => [
    { text: printable(index.keyspace) },
    { text: printable(index.name) },
    { text: index.unique ? 'yes' : 'no' },
    { text: `${index.version}` },
    stateCell(index),
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
  for (const { keyspace, name, unique, unindexedRows, duplicates = [] } of found) {
    for (const keys of duplicates.slice(0, DUPLICATES_SHOWN_MAX)) {
      const holders = keys.map((key) => JSON.stringify(key)).join(' and ')
      const advice = 'change or delete all but one'
      sayWarning(
        context,
        `${keyspace}: the keys ${holders} share a value of the unique index ${name}: ${advice}`,
      )
    }
    if (unique && unindexedRows !== undefined) {
      const advice = `index('${name}').ready() in your program indexes and checks them`
      sayWarning(context, `${keyspace}: the rows that are not yet indexed may contain duplicates: ${advice}`)
    }
  }
}

function stateCell({ state, scannedRows, unindexedRows, duplicates }: ListedIndex): Cell {
  const parts: string[] = [state]
  if (scannedRows !== undefined) parts.push(`${counted(scannedRows, 'row')} scanned`)
  if (unindexedRows !== undefined) {
    const bound = unindexedRows === UNINDEXED_ROWS_MAX ? 'at least ' : ''
    parts.push(`${bound}${counted(unindexedRows, 'row')} not yet indexed`)
  }
  if (duplicates !== undefined) parts.push(counted(duplicates.length, 'duplicated value'))
  const text = parts.join(', ')
  return { text, tone: text === 'ready' ? 'plain' : 'warn' }
}

async function drop(
  context: CommandContext,
  keyspace: string,
  name: string,
  options: GlobalOptions & { readonly yes?: boolean },
): Promise<void> {
  checkKeyspace(keyspace)
  const subject = `the index ${printable(name)} of ${keyspace}`
  await withStore(context, options, 'index drop', async (store) => {
    const stored = await listIndexes({ store, runtime: nodeTime }, keyspace, { timeoutMs: options.timeoutMs })
    if (!stored.some((index) => index.name === name)) {
      const names = stored.map((index) => index.name).join(', ')
      refuseArgument(
        `${subject} does not exist`,
        names === '' ? 'see dure index list' : `use one of ${names}`,
      )
    }
    await confirmRemoval(context, { name, effect: `deletes ${subject}`, yes: options.yes })
    // Pass no timeout, because dropping a large index takes many commits.
    const rows = new Keyspace(store, keyspace, {}, { store, runtime: nodeTime })
    await inSteps(rows.dropIndex(name, { signal: context.shell.interrupted }))
  })
  if (options.json) await writeJson(context, { keyspace, name, dropped: true })
  else say(context, `dropped ${subject}`)
}
