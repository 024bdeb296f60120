import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { listBlobStores } from '../../blocks/blob/inspect.ts'
import { internal } from '../../foundation/internal.ts'
import { counted } from '../../foundation/text/counted.ts'
import { formatBytes, formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, type Column, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { timeToLive } from '../parse/time-to-live.ts'
import { type BlobCommand, getBlob, putBlob, sayMissing } from './transfer-blob.ts'

export function addBlobCommands(program: Command, context: CommandContext): void {
  const blob = withExamples(program.command('blob'), [
    ['dure blob put checkpoints run-7/step-9000 model.pt', 'upload a file'],
    ['dure blob get checkpoints run-7/step-9000 copy.pt', 'download and verify it'],
    ['tar -c images | dure blob put datasets images.tar -', 'upload from stdin'],
    ['dure blob list checkpoints --prefix run-7/', ''],
    ['dure blob prune checkpoints --prefix run-7/ --keep-last 3', ''],
  ]).description('files and other large values: put, get, list, delete, prune')
  const add = <Options>(
    usage: string,
    run: (command: BlobCommand<Options>, ...args: string[]) => Promise<void>,
  ): Command => {
    const command = blob.command(usage)
    return command.action(() => {
      const options = command.optsWithGlobals<BlobCommand<Options>['options']>()
      const call = { timeoutMs: options.timeoutMs, signal: context.shell.interrupted }
      return withStore(context, options, `blob ${command.name()}`, (store) =>
        run({ context, options, call, dure: new Dure(store) }, ...command.args),
      )
    })
  }
  add('put <store> <key> <file>', putBlob)
    .description('upload a file, or - for stdin; repeat an interrupted upload to resume it')
    .option('--metadata <json>', 'a JSON value to store with the blob')
    .option('--ttl <duration>', 'delete the blob after this long, such as 30d', timeToLive)
    .option('--sha256 <hex>', 'store nothing unless the content has this hash')
    .option('--resume', 'take over the upload of a process that was killed')
    .option(
      '--acknowledge <nodes>',
      'for a new store on a cluster: nodes that must acknowledge a chunk, or "all"',
      (given) => (given === 'all' ? given : wholeNumber(2, 7)(given)),
    )
  add('get <store> <key> <file>', getBlob)
    .description('download a blob to a file, which appears only when it is complete, or - for stdout')
    .option('--overwrite', 'replace the file if it exists')
  add('list [store]', list)
    .description('list the blobs of a store, or the names of all stores')
    .option('--prefix <text>', 'only keys that begin with this')
  add('delete <store> <key>', remove).description('delete a blob')
  add('prune <store>', prune)
    .description('delete all blobs except the newest')
    .requiredOption('--keep-last <count>', 'how many blobs to keep', wholeNumber(0, 1_000_000))
    .option('--prefix <text>', 'only keys that begin with this')
    .option('--dry-run', 'list the keys that would be deleted, and delete nothing')
    .option('--yes', 'do not ask for confirmation')
}

const columns = ['KEY', 'SIZE', 'AGE', 'EXPIRES IN', 'SHA-256'].map(
  (title): Column => ({ title, align: title === 'SIZE' ? 'right' : 'left' }),
)

async function list(
  { context, dure, options: { prefix = '', json }, call }: BlobCommand<{ prefix?: string }>,
  name?: string,
): Promise<void> {
  if (name === undefined) {
    const names = (await listBlobStores(dure[internal].context.store, call)).filter((each) =>
      each.startsWith(prefix),
    )
    for (const name of names) await (json ? writeJson(context, { name }) : writeData(context, `${name}\n`))
    if (names.length === 0 && !json) say(context, 'found no blob stores: dure blob put creates one')
    return
  }
  const rows: Cell[][] = []
  for await (const blob of dure.blobs(name).list({ prefix, ...call })) {
    if (json) await writeJson(context, blob)
    else
      rows.push([
        { text: printable(blob.key) },
        { text: formatBytes(blob.sizeBytes) },
        { text: formatDuration(Math.max(0, Date.now() - blob.createdAtMs)) },
        { text: blob.expiresAtMs ? formatDuration(Math.max(0, blob.expiresAtMs - Date.now())) : 'never' },
        { text: blob.sha256.slice(0, 12), tone: 'quiet' },
      ])
  }
  if (rows.length > 0) await writeData(context, renderTable(columns, rows, context.styles.stdout))
  else if (!json) say(context, `${name} has no blobs${withPrefix(prefix)}`)
}

async function remove(
  { context, dure, options, call }: BlobCommand,
  name: string,
  key: string,
): Promise<void> {
  const existed = await dure.blobs(name).delete(key, call)
  if (options.json) await writeJson(context, { key, existed })
  if (existed) say(context, `deleted ${printable(key)}`)
  else sayMissing(context, name, key)
}

interface PruneOptions {
  readonly prefix?: string
  readonly keepLast: number
  readonly dryRun?: boolean
  readonly yes?: boolean
}

async function prune(
  { context, dure, options, call }: BlobCommand<PruneOptions>,
  name: string,
): Promise<void> {
  const { prefix = '', keepLast, dryRun, yes } = options
  const blobs = dure.blobs(name)
  const effect = `permanently deletes the blobs of ${name}${withPrefix(prefix)} except the newest ${keepLast}`
  if (!dryRun) await confirmRemoval(context, { name, effect, yes })
  const deleted = await blobs.prune({ prefix, keepLast, dryRun, ...call })
  if (options.json) return writeJson(context, { deleted })
  if (dryRun) await writeData(context, deleted.map((key) => `${printable(key)}\n`).join(''))
  say(context, `${dryRun ? 'would delete' : 'deleted'} ${counted(deleted.length, 'blob')}`)
}

const withPrefix = (prefix: string): string => prefix && ` with the prefix ${printable(prefix)}`
