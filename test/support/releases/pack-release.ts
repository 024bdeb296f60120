/**
 * Writes a release as one small file, for `release.ts`: `node scripts/run.js test/support/releases/pack-release.ts 7cdaf104`
 *
 * It needs the commit in the clone's history. The release's libraries are bundled at the versions in this checkout's
 * node_modules, so the file keeps working when they are upgraded or removed.
 */
import { writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { checkOut } from './check-out.ts'
import { packDirectory } from './packed-directory.ts'

const [commit] = process.argv.slice(2)
if (commit === undefined) throw new Error('name the commit: pack-release.ts 7cdaf104')

/** The parts of the release that tests load or run. */
const entries = [
  'entries/index.ts',
  'entries/etcd.ts',
  'entries/postgres.ts',
  'entries/testing.ts',
  'cli/node/main.ts',
  'cluster/storage/table/lmdb/writer-thread.ts',
]
/** Native addons, and the packages that an application shares with Dure. They are found in today's node_modules. */
const EXTERNAL = /^(koffi|lmdb|pg|mysql2|@opentelemetry\/api|@electric-sql\/pglite)(\/|$)/

using checkout = checkOut(commit)
const { directory } = checkout
const src = join(directory, 'src')
const built = join(directory, 'built')
const bundle = await rolldown({
  input: entries.map((file) => join(src, file)),
  platform: 'node',
  external: (id) => isBuiltin(id) || EXTERNAL.test(id),
  // The packages then appear below the release, instead of at the path of this checkout.
  resolve: { symlinks: false },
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
  // A folder named node_modules would hide the packages that are not bundled.
  entryFileNames: ({ name }) => `${name.replaceAll('node_modules', 'libraries')}.js`,
  minify: true,
})
writeFileSync(join(built, 'package.json'), '{"type":"module"}')
const packed = packDirectory(built)
writeFileSync(join(import.meta.dirname, `${commit}.br`), packed)
process.stdout.write(`${commit}: ${packed.length} bytes\n`)
