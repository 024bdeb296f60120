import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { type RunOptions, runProgram } from '../../support/pages/page.ts'
import { createDatabase } from '../../support/servers/postgres-databases.ts'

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

export const needsDatabase = (code: string): boolean => code.includes('process.env.DATABASE_URL')

/**
 * Runs a program and returns its output. Rejects if it fails, or if it is not self-contained. A program that reads `DATABASE_URL`
 * gets a new database on the PostgreSQL server at `serverUrl`.
 */
export async function runSelfContained(
  code: string,
  { serverUrl, ...options }: RunOptions & { readonly serverUrl?: string } = {},
): Promise<string> {
  const DATABASE_URL = serverUrl && needsDatabase(code) ? await createDatabase(serverUrl) : ''
  const preload = new URL('./self-contained.ts', import.meta.url)
  return await runProgram('program.ts', code, { ...options, preload, env: { DATABASE_URL } })
}
