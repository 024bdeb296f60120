import { extname } from 'node:path'
import { type Command, Option } from 'commander'
import { checkKeyspace } from '../../blocks/keyspace/key-codec.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import { formatDuration } from '../../terminal/format.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { separator } from '../parse/separator.ts'
import { runExport, warn } from './run-export.ts'

interface ExportFlags {
  readonly format?: 'jsonl' | 'csv' | 'tsv'
  readonly separator?: string
  readonly overwrite?: boolean
  readonly allowEmpty?: boolean
}

export function addExportCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('export [file]'), [
    ['dure export users.jsonl --keyspace users', 'dure import reads it back unchanged'],
    ['dure export users.csv --keyspace users', 'for a spreadsheet'],
    ['dure export --keyspace users | gzip > users.jsonl.gz', 'to stdout'],
  ])
    .summary('export a keyspace as JSON Lines or CSV')
    .description(
      'write all keys and values of a keyspace to a file, or to stdout. The file gets its name only when it is complete. JSON Lines includes the remaining TTLs.',
    )
    .addOption(
      new Option('--format <name>', 'file format (default: from the file name, or jsonl)').choices([
        'jsonl',
        'csv',
        'tsv',
      ]),
    )
    .option('--separator <character>', 'cell separator of CSV, such as ";" (default: ",")', separator)
    .option('--overwrite', 'replace the file if it exists')
    .option('--allow-empty', 'export a keyspace that has no keys, instead of failing')
    .action((file, own, command) => exportKeyspace(context, file ?? '-', own, command.optsWithGlobals()))
}

async function exportKeyspace(
  context: CommandContext,
  file: string,
  flags: ExportFlags,
  options: GlobalOptions,
): Promise<void> {
  const { keyspace } = options
  checkKeyspace(keyspace)
  const beganMs = performance.now()
  const target = {
    file,
    separator: separatorOf(file, flags),
    overwrite: flags.overwrite === true,
    allowEmpty: flags.allowEmpty === true,
  }
  const { records, isSnapshot, expiring, leased } = await runExport(context, target, options)
  const tookMs = performance.now() - beganMs
  const { stderr } = context.styles
  const where = `of keyspace ${keyspace} to ${file === '-' ? 'stdout' : file}`
  say(
    context,
    `${stderr('good', 'exported')}  ${counted(records, 'record')} ${where} in ${formatDuration(tookMs)}`,
  )
  if (!isSnapshot)
    say(context, stderr('quiet', 'not a snapshot: writes made during the export may be missing'))
  if (expiring > 0 && target.separator !== undefined)
    warn(context, `CSV omits the TTLs of ${counted(expiring, 'key')}: export JSON Lines to keep them`)
  if (leased > 0)
    warn(context, `omitted ${counted(leased, 'key')} on a lease, which an import would make permanent`)
  // Print the JSON summary only if the export went to a file. On stdout, it would be read as one more record.
  if (options.json && file !== '-')
    await writeJson(context, { records, snapshot: isSnapshot, took_ms: Math.round(tookMs) })
}

/** The CSV separator; undefined for JSON Lines. */
function separatorOf(file: string, flags: ExportFlags): string | undefined {
  const format = flags.format ?? extname(file).slice(1).toLowerCase()
  if (format === 'csv' || format === 'tsv') return flags.separator ?? (format === 'csv' ? ',' : '\t')
  if (['gz', 'zip', 'xls', 'xlsx', 'ods'].includes(format)) {
    const advice = 'name a .jsonl or .csv file, or pipe the export to a program that compresses it'
    throw new DureError('invalid', `export cannot write a .${format} file: ${advice}`)
  }
  if (flags.separator === undefined) return undefined
  throw new DureError('invalid', '--separator applies to CSV: add --format csv, or omit it')
}
