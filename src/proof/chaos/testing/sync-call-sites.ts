import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Lists every call site in `src/cluster/storage` that syncs the disk, such as `cluster/storage/log/recovery.ts:255`.
 * LMDB's syncs are not listed, because LMDB does its own I/O.
 */
export function syncCallSites(source: string): string[] {
  const files = readdirSync(join(source, 'cluster/storage'), { recursive: true, encoding: 'utf8' })
    .map((path) => `cluster/storage/${path.replaceAll('\\', '/')}`)
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts') && !path.includes('/testing/'))
  return files.flatMap((path) =>
    readFileSync(join(source, path), 'utf8')
      .split('\n')
      .flatMap((line, i) =>
        [...line.matchAll(/\.(?:sync|writeSynced|syncDirectory)\(/g)].map(() => `${path}:${i + 1}`),
      ),
  )
}
