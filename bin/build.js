// `npm run build`: dist/ from src/, without what an earlier build left there.
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { root } from './paths.js'

const dist = join(root, 'dist')
/** Packages stay where they are, so that their updates reach a bundle. */
const isPackage = /^[^./]/

rmSync(dist, { recursive: true, force: true })
const compiler = join(root, 'node_modules/typescript/bin/tsc')
const { status } = spawnSync(process.execPath, [compiler, '-p', join(root, 'tsconfig.build.json')], {
  stdio: 'inherit',
})
if (status === 0) {
  await embedWriterThread()
  await bundleServer()
} else {
  process.exitCode = status ?? 1
}

/** The thread that writes the table, as a text: see `src/cluster/storage/table/lmdb/start-writer-thread.ts`, which starts it. */
async function embedWriterThread() {
  const directory = join(dist, 'cluster/storage/table/lmdb')
  const bundle = await rolldown({
    input: join(directory, 'writer-thread.js'),
    platform: 'node',
    external: isPackage,
    transform: { define: { 'import.meta.url': "require('node:worker_threads').workerData.packagesFrom" } },
  })
  const { output } = await bundle.generate({ format: 'cjs', minify: { mangle: false, compress: false } })
  const module = `export const writerThreadCode = ${JSON.stringify(output[0].code)}\n`
  writeFileSync(join(directory, 'writer-thread-code.js'), module)
}

/**
 * The program of a node as one file: it is started often, and a fifth of a start was finding and loading more than two
 * hundred files.
 */
async function bundleServer() {
  const file = join(dist, 'server/main.js')
  const bundle = await rolldown({ input: file, platform: 'node', external: isPackage })
  await bundle.write({ file, format: 'esm', codeSplitting: false })
  rmSync(`${file}.map`)
}
