import { PGlite } from '@electric-sql/pglite'

let files: Promise<Blob> | undefined

/** An empty PGlite. Only the first call runs `initdb`, which takes seconds. */
export async function newPGlite(): Promise<PGlite> {
  files ??= PGlite.create().then((first) => first.dumpDataDir('none').finally(() => first.close()))
  return new PGlite({ loadDataDir: await files })
}
