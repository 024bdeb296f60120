import { statSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { DureError } from '../../foundation/errors.ts'

/** The source from which a history is read. */
export interface HistoryInput {
  /** The name of the input in messages. */
  readonly source: string
  /**
   * The contents of standard input. Each chunk owns its buffer, so it can be transferred to a thread. Undefined for a
   * file, which the checker thread reads itself.
   */
  readonly chunks: readonly Uint8Array<ArrayBuffer>[] | undefined
  /** The size of the input. It is 0 if unknown, as for a shell pipe such as `<(zcat …)`. */
  readonly sizeBytes: number
}

/** Resolves a file name, or reads all of standard input for `-`. Errors: `invalid` if the input is missing or empty. */
export async function historyInput(
  file: string,
  stdin: Readable & { readonly isTTY?: boolean },
): Promise<HistoryInput> {
  return file === '-' ? readAll(stdin) : inspectFile(file)
}

function inspectFile(source: string): HistoryInput {
  const found = statSync(source, { throwIfNoEntry: false })
  const refuse = (what: string): never => {
    throw new DureError('invalid', `${source} ${what}: name a file with a history, or - for standard input`)
  }
  if (found === undefined) return refuse('does not exist')
  if (found.isDirectory()) return refuse('is a directory')
  if (found.isFile() && found.size === 0) return refuse('is empty')
  return { source, chunks: undefined, sizeBytes: found.size }
}

async function readAll(stdin: Readable & { readonly isTTY?: boolean }): Promise<HistoryInput> {
  if (stdin.isTTY) {
    throw new DureError('invalid', 'standard input is a terminal: pipe a history into it, or name a file')
  }
  const chunks: Uint8Array<ArrayBuffer>[] = []
  let sizeBytes = 0
  for await (const chunk of stdin as AsyncIterable<Uint8Array>) {
    // Copy the chunk: chunks of a stream may share a buffer, which could not be transferred to a thread.
    chunks.push(new Uint8Array(chunk))
    sizeBytes += chunk.length
  }
  if (sizeBytes === 0) {
    throw new DureError('invalid', 'standard input is empty: a history has at least one event')
  }
  return { source: 'standard input', chunks, sizeBytes }
}
