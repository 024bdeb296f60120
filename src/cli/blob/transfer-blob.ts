import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { addAbortSignal } from 'node:stream'
import type { Dure } from '../../app/dure.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { parseJson } from '../../server/transport/request-body.ts'
import { formatBytes, formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { isStream, writeAtomically, writeStream } from '../../transfer/export/export-file.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { Progress, progressBar } from '../output/progress.ts'

/** What each `dure blob` command receives before its arguments. */
export interface BlobCommand<Options = unknown> {
  readonly context: CommandContext
  readonly dure: Dure
  readonly options: GlobalOptions & Readonly<Options>
  readonly call: { readonly timeoutMs: number; readonly signal: AbortSignal }
}

type PutFlags = {
  metadata?: string
  ttl?: number
  sha256?: string
  resume?: true
  acknowledge?: number | 'all'
}

export async function putBlob(
  command: BlobCommand<PutFlags>,
  name: string,
  key: string,
  file: string,
): Promise<void> {
  const { context, dure, options, call } = command
  const { ttl: ttlMs, sha256, resume, acknowledge } = options
  const metadata = options.metadata === undefined ? undefined : parseJson(options.metadata, '--metadata')
  const unreadable = (error: unknown): never =>
    refuseArgument(`${file} cannot be read (${(error as Error).message})`, 'name a file, or - for stdin')
  const sizeBytes = file === '-' ? undefined : (await stat(file).catch(unreadable)).size
  async function* source(): AsyncGenerator<Uint8Array> {
    const input = file === '-' ? context.shell.stdin : createReadStream(file, { highWaterMark: 1 << 20 })
    try {
      yield* addAbortSignal(call.signal, input)
    } catch (error) {
      unreadable(error)
    }
  }
  await withProgress(command, sizeBytes, async (show) => {
    const onProgress = ({ storedBytes }: { storedBytes: number }): void => show(storedBytes)
    const blobs = dure.blobs(name, { acknowledge })
    const stored = await blobs.put(key, source(), { metadata, ttlMs, sha256, resume, onProgress, ...call })
    if (options.json) await writeJson(context, stored)
    const resumed = stored.resumedBytes > 0 ? ` (${formatBytes(stored.resumedBytes)} resumed)` : ''
    return `uploaded ${printable(key)}: ${formatBytes(stored.sizeBytes)}${resumed}`
  })
}

export async function getBlob(
  command: BlobCommand<{ overwrite?: true }>,
  name: string,
  key: string,
  file: string,
): Promise<void> {
  const { context, dure, options, call } = command
  if (file === '-' && options.json) refuseArgument('--json and - both write to stdout', 'name a file')
  const blob = await dure.blobs(name).get(key, call)
  if (blob === undefined) return sayMissing(context, name, key)
  await withProgress(command, blob.sizeBytes, async (show) => {
    const chunks = async function* (): AsyncGenerator<Uint8Array> {
      let doneBytes = 0
      for await (const chunk of blob.stream(call)) {
        yield chunk
        show((doneBytes += chunk.length))
      }
    }
    if (file === '-') for await (const chunk of chunks()) await writeData(context, chunk)
    else if (await isStream(file, options.overwrite === true)) await writeStream(file, chunks())
    else await writeAtomically(file, (partial) => partial.writeFile(chunks()))
    if (options.json) await writeJson(context, blob)
    return `downloaded ${printable(key)}: ${formatBytes(blob.sizeBytes)}`
  })
}

export function sayMissing(context: CommandContext, name: string, key: string): void {
  say(context, `${name} has no blob ${printable(key)}: see dure blob list ${name}`)
  context.exitCode = exitCodes.no
}

/** Shows the progress of `transfer`, and then the summary that it returns. A pipe has no size, and gets no bar. */
async function withProgress(
  { context, options }: BlobCommand,
  sizeBytes: number | undefined,
  transfer: (show: (doneBytes: number) => void) => Promise<string>,
): Promise<void> {
  const progress = options.json ? undefined : new Progress(context.shell.stderr)
  const startMs = performance.now()
  const line = (doneBytes: number): string => {
    const bar = sizeBytes ? `${progressBar(context, doneBytes / sizeBytes)}  ` : ''
    const rate = formatBytes(Math.round((1_000 * doneBytes) / (performance.now() - startMs)))
    return `${bar}${formatBytes(doneBytes)}${sizeBytes ? ` of ${formatBytes(sizeBytes)}` : ''}  ${rate}/s`
  }
  try {
    const summary = await transfer((doneBytes) => progress?.update(() => line(doneBytes)))
    progress?.finish(`${summary} in ${formatDuration(performance.now() - startMs)}`)
  } finally {
    progress?.abandon()
  }
}
