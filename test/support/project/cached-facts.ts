import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import manifest from 'typescript/package.json' with { type: 'json' }
import type { SourceFile } from './source-file.ts'

interface Stored {
  readonly reader: string
  readonly files: readonly SourceFile[]
}

/** The facts also depend on the compiler, and on the code that extracts them. */
const READER = hash(
  'sha256',
  manifest.version + readFileSync(join(import.meta.dirname, 'read-project.ts'), 'utf8'),
)

/**
 * Returns the facts of each path, and calls `read` only for a file whose text has changed since the last call.
 * Transferring and walking every syntax tree would take longer than all the tidy rules together.
 */
export function cachedFacts(
  root: string,
  paths: readonly string[],
  read: (path: string) => SourceFile,
): SourceFile[] {
  const record = join(root, '.cache/check/facts.json')
  const stored: Stored | undefined = existsSync(record) ? JSON.parse(readFileSync(record, 'utf8')) : undefined
  const known = new Map(stored?.reader === READER ? stored.files.map((file) => [file.path, file]) : [])
  const files = paths.map((path) => {
    const file = known.get(path)
    return file?.text === readFileSync(join(root, path), 'utf8') ? file : read(path)
  })
  if (files.some((file) => file !== known.get(file.path))) {
    mkdirSync(dirname(record), { recursive: true })
    // Another run may be reading the record.
    writeFileSync(`${record}.${process.pid}`, JSON.stringify({ reader: READER, files } satisfies Stored))
    renameSync(`${record}.${process.pid}`, record)
  }
  return files
}
