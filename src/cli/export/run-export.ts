import type { FileHandle } from 'node:fs/promises'
import { settingsOf } from '../../blocks/keyspace/create-keyspace.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import {
  chunksOf,
  isStream,
  withSpool,
  writeAtomically,
  writeStream,
} from '../../transfer/export/export-file.ts'
import { scanKeyspace } from '../../transfer/export/scan-keyspace.ts'
import { entryLine } from '../../transfer/formats/entry-line.ts'
import { readRecords } from '../../transfer/formats/read-records.ts'
import { type CommandContext, say, withStore, writeData } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { Progress } from '../output/progress.ts'

export interface ExportTarget {
  /** A path, or `-` for stdout. */
  readonly file: string
  /** The CSV separator; undefined for JSON Lines. */
  readonly separator: string | undefined
  readonly overwrite: boolean
  readonly allowEmpty: boolean
}

export interface Exported {
  readonly records: number
  /** Whether all records come from one snapshot. */
  readonly isSnapshot: boolean
  /** The number of keys with a TTL. */
  readonly expiring: number
  /** The number of keys on a lease that JSON Lines omits, because they would outlive their holders after an import. */
  readonly leased: number
}

type Chunks = AsyncIterable<string | Uint8Array>

/**
 * Maximum number of attempts to scan the keyspace. A scan restarts if the snapshot that it reads is lost, for example
 * in a leader change.
 */
const SCAN_ATTEMPTS = 3

/**
 * Exports a keyspace. Output for a pipe is first written to a temporary file, and sent only after the scan has
 * finished. This way a slow reader cannot make the scan's snapshot expire, and a failed scan outputs nothing.
 */
export async function runExport(
  context: CommandContext,
  target: ExportTarget,
  options: GlobalOptions,
): Promise<Exported> {
  const { file, separator, overwrite } = target
  const signal = context.shell.interrupted
  const scanInto = (lines: FileHandle) =>
    withStore(context, options, 'export', (store) => writeLines(context, store, lines, target, options))
  const spooled = (deliver: (chunks: Chunks) => Promise<void>) =>
    withSpool(async (spool) => {
      const exported = await scanInto(spool)
      if (separator === undefined) await deliver(chunksOf(spool, signal))
      else {
        // Imported lazily, so that other commands do not load the CSV writer.
        const { toTable } = await import('../../transfer/formats/to-table.ts')
        const lines = () => readRecords(chunksOf(spool, signal), 'the export')
        await deliver(toTable(lines, separator, (message) => warn(context, message)))
      }
      return exported
    })
  if (file === '-') {
    return spooled(async (chunks) => {
      for await (const chunk of chunks) await writeData(context, chunk)
    })
  }
  if (await isStream(file, overwrite)) return spooled((chunks) => writeStream(file, chunks))
  if (separator === undefined) return writeAtomically(file, scanInto)
  return writeAtomically(file, (table) =>
    spooled(async (chunks) => {
      for await (const chunk of chunks) await table.appendFile(chunk)
    }),
  )
}

async function writeLines(
  context: CommandContext,
  store: KeyValueStore,
  lines: FileHandle,
  { separator, allowEmpty }: ExportTarget,
  { keyspace, consistency, timeoutMs }: GlobalOptions,
): Promise<Exported> {
  const call = { timeoutMs, signal: context.shell.interrupted }
  const settings = store.guarantees.leaderless ? await settingsOf(store, keyspace, call) : undefined
  const isLeaderless = settings?.copy === 'quorum'
  const isSnapshot =
    store.guarantees.commit !== 'key' &&
    !isLeaderless &&
    !(settings?.copy === 'consensus' && consistency === 'eventual')
  const progress = new Progress(context.shell.stderr)
  for (let attempt = 1; ; attempt++) {
    let [records, expiring, leased] = [0, 0, 0]
    try {
      for await (const found of scanKeyspace(store, {
        ...call,
        keyspace,
        consistency,
      })) {
        const entries = separator === undefined ? found.filter(({ isLeased }) => !isLeased) : found
        await lines.appendFile(entries.map(entryLine).join(''))
        records += entries.length
        expiring += entries.filter(({ ttlMs }) => ttlMs !== undefined).length
        leased += found.length - entries.length
        progress.update(() => `exporting ${keyspace}  ${counted(records, 'record')}`)
      }
      progress.abandon()
      if (records === 0 && !allowEmpty) throw nothingToExport(keyspace, leased)
      return { records, isSnapshot, expiring, leased }
    } catch (error) {
      progress.abandon()
      if (!(error instanceof DureError) || error.code !== 'snapshot-expired' || attempt === SCAN_ATTEMPTS)
        throw error
      warn(
        context,
        `the snapshot was lost after ${counted(records, 'record')}: starting again from a new one`,
      )
      await lines.truncate(0)
    }
  }
}

function nothingToExport(keyspace: string, leased: number): DureError {
  const found = `keyspace ${keyspace} has no keys${leased > 0 ? ' without a lease' : ''}, so nothing was written`
  return new DureError('not-found', `${found}: select another one with --keyspace, or add --allow-empty`)
}

export const warn = (context: CommandContext, message: string): void =>
  say(context, `${context.styles.stderr('warn', 'warning')}   ${message}`)
