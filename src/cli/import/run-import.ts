import { createHash } from 'node:crypto'
import { createReadStream, statSync } from 'node:fs'
import { basename } from 'node:path'
import { addAbortSignal, type Readable } from 'node:stream'
import { checkKeyspace } from '../../blocks/keyspace/key-codec.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted, formatCount } from '../../foundation/text/counted.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { isEntryLine } from '../../transfer/formats/entry-line.ts'
import { type FileOptions, readFile } from '../../transfer/formats/read-file.ts'
import { ImportMarker } from '../../transfer/import/import-marker.ts'
import { type Imported, importRecords } from '../../transfer/import/import-records.ts'
import { importTarget } from '../../transfer/import/import-target.ts'
import { parseKeyTemplate } from '../../transfer/import/key-template.ts'
import { type CommandContext, say } from '../command-context.ts'
import { checkIndexes, untypedWarning } from '../index/index-checks.ts'
import { Progress, progressBar } from '../output/progress.ts'

export interface ImportSource extends FileOptions {
  /** A path, or `-` for stdin. */
  readonly file: string
  /** The key template; undefined for a file from `dure export`. */
  readonly template: string | undefined
  readonly keyspace: string
  readonly concurrency: number
  readonly allowDuplicates?: boolean | undefined
  readonly ttlMs?: number | undefined
  readonly dropTtls?: boolean | undefined
  readonly dropSiblings?: boolean | undefined
  readonly keepLast?: boolean | undefined
}

export interface ImportResult extends Imported {
  readonly tookMs: number
}

/** How long an import keeps retrying while no write succeeds. It is long enough to outlast a leader election. */
const PATIENCE_MS = 30_000

/** Imports a file with progress on stderr. */
export async function runImport(
  context: CommandContext,
  store: KeyValueStore,
  source: ImportSource,
): Promise<ImportResult> {
  const { file, keyspace, concurrency, template, ttlMs, dropTtls, dropSiblings, keepLast } = source
  const signal = context.shell.interrupted
  checkKeyspace(keyspace)
  const key = template === undefined ? undefined : parseKeyTemplate(template)
  const sizeBytes = fileSize(file)
  const target = await importTarget(store, source, { signal, timeoutMs: PATIENCE_MS })
  const name = file === '-' ? 'stdin' : basename(file)
  const progress = new Progress(context.shell.stderr)
  const marker =
    file === '-' ? undefined : new ImportMarker(store, source, { signal, timeoutMs: PATIENCE_MS })
  const hash = createHash('sha256')
  const beganMs = performance.now()
  let readBytes = 0
  const chunks = async function* () {
    const stream = file === '-' ? context.shell.stdin : createReadStream(file, { highWaterMark: 1 << 18 })
    for await (const chunk of readable(stream, signal)) {
      readBytes += chunk.length
      hash.update(chunk)
      yield chunk
    }
  }
  const warn = (message: string): void => {
    progress.abandon()
    say(context, `${context.styles.stderr('warn', 'warning')}   ${printable(message)}`)
  }
  const { allowDuplicates } = source
  const indexes = await checkIndexes(store, keyspace, {
    signal,
    timeoutMs: PATIENCE_MS,
    allowDuplicates,
  }).catch((error: unknown) => {
    // The import reports Ctrl-C itself, before it writes.
    if (signal.aborted) return []
    throw error
  })
  let isTable = false
  let hasWarnedOfExport = false
  const isExported = (record: Readonly<Record<string, unknown>>): boolean => {
    if (isTable || !isEntryLine(record)) return false
    if (!hasWarnedOfExport) warn(`${name} is from dure export, and needs no --key: its values are restored`)
    hasWarnedOfExport = true
    return true
  }
  const onTable = (): void => {
    isTable = true
    if (indexes.length > 0 && source.types === undefined) warn(untypedWarning(keyspace, indexes))
  }
  const fileRecords = readFile(chunks(), { ...source, name, keyFields: key?.fields, warn, onTable })
  try {
    await marker?.begin()
    const imported = await importRecords(store, fileRecords, {
      key,
      keyspace,
      concurrency,
      isExported,
      target,
      ttlMs,
      dropTtls,
      dropSiblings,
      keepLast,
      patienceMs: PATIENCE_MS,
      signal,
      onProgress: (records) =>
        progress.update(() => {
          const share = sizeBytes === undefined ? '' : `${progressBar(context, readBytes / sizeBytes)}  `
          return `importing ${name}  ${share}${counted(records, 'record')}`
        }),
    })
    const result = { ...imported, tookMs: performance.now() - beganMs }
    progress.finish(summary(context, name, result))
    if (imported.records > 0) await marker?.finish(hash.digest('hex')).catch(ignoreRefusal)
    return result
  } catch (error) {
    progress.abandon()
    // After Ctrl-C the CLI normally prints no error. This error is printed, because it says how much was written.
    if (signal.aborted && error instanceof DureError) say(context, error.message)
    throw error
  }
}

/** Whether the same import has already completed, and the file has not changed since. */
export async function wasImported(
  store: KeyValueStore,
  source: ImportSource,
  signal: AbortSignal,
): Promise<boolean> {
  const sizeBytes = fileSize(source.file)
  const marker = new ImportMarker(store, source, { signal, timeoutMs: PATIENCE_MS })
  return sizeBytes !== undefined && marker.isCurrent(sizeBytes)
}

/**
 * Ignores a failure to write the import marker. All records are already written, so a missing marker only makes the
 * next `dure up --import` repeat the import.
 */
function ignoreRefusal(error: unknown): void {
  if (!(error instanceof DureError)) throw error
}

function summary({ styles }: CommandContext, name: string, result: ImportResult): string {
  const { records, keys, tookMs } = result
  if (records === 0)
    return `${styles.stderr('warn', 'warning')}   ${name} has no records: nothing was imported`
  const perSecond = formatCount((records / tookMs) * 1_000)
  const done = `${styles.stderr('good', 'imported')}  ${counted(records, 'record')} of ${name} in ${formatDuration(tookMs)} (${perSecond}/s)`
  return keys === records ? done : `${done}, as ${counted(keys, 'key')}`
}

async function* readable(stream: Readable, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  try {
    yield* addAbortSignal(signal, stream)
  } catch (cause) {
    if (signal.aborted) throw signal.reason
    throw unreadable(cause)
  }
}

function fileSize(file: string): number | undefined {
  if (file === '-') return undefined
  try {
    const found = statSync(file)
    if (found.isFile()) return found.size
  } catch (cause) {
    throw unreadable(cause)
  }
  throw new DureError('invalid', `${file} is not a file: name a JSON or CSV file, or - for stdin`)
}

const unreadable = (cause: unknown) =>
  new DureError('invalid', `the file to import cannot be read: ${(cause as Error).message}`, { cause })
