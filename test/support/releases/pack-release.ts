/**
 * Writes a release as one small file, for `release.ts`: `node bin/run.js test/support/releases/pack-release.ts 8c670ad`
 *
 * It needs the commit in the clone's history. Packages are left out: they are found in node_modules.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { checkOut } from './check-out.ts'
import { packDirectory } from './packed-directory.ts'

const [commit] = process.argv.slice(2)
if (commit === undefined) throw new Error('say which commit: pack-release.ts 8c670ad')

/** The parts of the release that tests load or run, under the paths of all releases. */
const entries = [
  'index.ts',
  'postgres.ts',
  'entries/index.ts',
  'entries/postgres.ts',
  'entries/testing.ts',
  'server/main.ts',
  'cli/node/main.ts',
  'cluster/storage/table/lmdb/writer-thread.ts',
  'storage/table/lmdb/writer-thread.ts',
  'cli/cluster/cluster-file.ts',
]

using checkout = checkOut(commit)
const { directory } = checkout
const src = join(directory, 'src')
const built = join(directory, 'built')
const bundle = await rolldown({
  input: entries.map((file) => join(src, file)).filter(existsSync),
  platform: 'node',
  external: /^[^./]/,
  plugins: [
    {
      name: 'path of the writer thread',
      transform: (code) => code.replace("new URL('./writer-thread.ts'", "new URL('./writer-thread.js'"),
    },
  ],
})
// One file for each module, because the code finds its thread by a path relative to its own file.
await bundle.write({
  dir: built,
  format: 'esm',
  preserveModules: true,
  preserveModulesRoot: src,
  minify: true,
})
writeFileSync(join(built, 'package.json'), '{"type":"module"}')
const packed = packDirectory(built)
writeFileSync(join(import.meta.dirname, `${commit}.br`), packed)
process.stdout.write(`${commit}: ${packed.length} bytes\n`)
