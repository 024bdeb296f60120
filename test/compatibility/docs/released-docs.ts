import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { type RunOptions, runProgram } from '../../support/pages/page.ts'

/** The code of a release's README and docs, with what it did on that release. */
export interface ReleasedDocs {
  readonly modules: readonly PageModule[]
  readonly programs: readonly PageProgram[]
}

/** The code blocks of one page, as a module for the compiler. */
export interface PageModule {
  readonly path: string
  readonly code: string
  /** The positions (`LINE,COLUMN`) of the errors on the release itself, such as names that a fragment does not define. */
  readonly knownErrors: readonly string[]
}

/** A whole page, or one of its blocks, that ran to its end on the release. */
export interface PageProgram {
  /** The page's path, followed by the line of the block if it is a single one. */
  readonly title: string
  readonly code: string
  /** Present if the program printed exactly what its comments say. Other output may contain times and random ids. */
  readonly output?: string
}

const fileOf = (commit: string): string => join(import.meta.dirname, `testdata/${commit}.br`)

export const readReleasedDocs = (commit: string): ReleasedDocs =>
  JSON.parse(brotliDecompressSync(readFileSync(fileOf(commit))).toString())

export const writeReleasedDocs = (commit: string, docs: ReleasedDocs): void =>
  writeFileSync(fileOf(commit), brotliCompressSync(JSON.stringify(docs)))

/** Runs a program and returns its output. Rejects if it fails, or if it is not self-contained. */
export const runSelfContained = (code: string, options?: RunOptions): Promise<string> =>
  runProgram('program.ts', code, { ...options, preload: new URL('./self-contained.ts', import.meta.url) })
