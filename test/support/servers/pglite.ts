import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PGlite } from '@electric-sql/pglite'
import { inject } from 'vitest'

/** An empty PGlite. `initdb` takes seconds, so the test files of a run share its result. */
export async function newPGlite(): Promise<PGlite> {
  const path = join(inject('runDirectory'), 'pglite.tar')
  if (!existsSync(path)) {
    await using first = await PGlite.create()
    writeFileSync(`${path}.${process.pid}`, await (await first.dumpDataDir('none')).bytes())
    renameSync(`${path}.${process.pid}`, path)
  }
  return new PGlite({ loadDataDir: new Blob([readFileSync(path)]) })
}
