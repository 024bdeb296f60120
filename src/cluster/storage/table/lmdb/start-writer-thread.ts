import { Worker } from 'node:worker_threads'
import { packagesFrom } from '../../../../runtime/node/native-package.ts'
import type { WriterStart } from './writer-protocol.ts'
import { writerThreadCode } from './writer-thread-code.ts'

/** Starts the program in `writer-thread.ts`: from the sources by its file, in the package by its text. */
export function startWriterThread(start: WriterStart): Worker {
  // Flags of the program it runs in are none of its business: with --input-type or --eval it could not start.
  const execArgv: string[] = []
  if (writerThreadCode === undefined) {
    return new Worker(new URL('./writer-thread.ts', import.meta.url), { workerData: start, execArgv })
  }
  // A text has no place of its own to find LMDB from.
  return new Worker(writerThreadCode, { eval: true, workerData: { ...start, packagesFrom }, execArgv })
}
