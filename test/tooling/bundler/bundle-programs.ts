import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Plugin } from 'rolldown'
import type { TestProject } from 'vitest/node'
import manifest from '../../../package.json' with { type: 'json' }
import { kindOf } from '../suites/kinds.ts'

const ROOT = join(import.meta.dirname, '../../..')
const DIRECTORY = join(ROOT, 'node_modules/.cache/programs')
const KEPT_MS = 24 * 60 * 60_000

/** Test files that start many programs. A run without any of them skips the bundling. */
const startingMany =
  /\/(test\/(?!smoke|tooling|report|verify|mutants)|src\/(cli|server|proof\/(clusters|maelstrom|runs))\/)/

/** An application must use the same copy of these as Dure. The package bundles its own Hono. */
const SHARED_PACKAGES = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies }).filter(
  (name) => name !== 'hono',
)

// The programs that tests start hundreds of times, as processes or threads.
const nodePrograms = ['src/cli/node/main.ts', 'src/cluster/storage/table/lmdb/writer-thread.ts']
const commandPrograms = [
  'src/cli/main.ts',
  'src/cli/check/check-worker.ts',
  'src/cli/check/part-worker.ts',
  'src/cli/simulate/seed-worker.ts',
  'src/proof/runs/check/check-worker.ts',
]

const entries = Object.values(manifest.exports).flatMap((conditions) =>
  typeof conditions === 'string' ? [] : `src/entries/${basename(conditions.default, '.js')}.ts`,
)

/**
 * Bundles the programs and the package's entries, and makes the processes that tests start load these bundles instead
 * of hundreds of source files (`load-bundles.js`).
 */
export async function setup({ vitest }: TestProject): Promise<void> {
  if (!vitest.state.getPaths().some((path) => kindOf(path) === 'system' && startingMany.test(path))) return
  const require = createRequire(import.meta.url)
  const { fingerprint } = require('../../../scripts/build/fingerprint.js')
  // The fingerprint leaves out the generated pages, which are outdated if vitest was started without `npm test`.
  const others = [
    import.meta.filename,
    ...require('../../../scripts/build/pages.js').pages.map(({ output }: { output: string }) => output),
  ]
  const inputs = [ROOT, fingerprint(), ...others.map((path) => statSync(path).mtimeMs)].join()
  const hook = `hook-${createHash('sha256').update(inputs).digest('hex').slice(0, 16)}.mjs`
  // Older bundles are renewed, so that another run does not remove them while this one uses them.
  if (ageMs(hook) > KEPT_MS / 2) await writeBundles(hook)
  process.env.NODE_OPTIONS =
    `${process.env.NODE_OPTIONS ?? ''} --import=${urlOf(join(DIRECTORY, hook))}`.trim()
}

/** `hook` names the module that makes a process load them. */
async function writeBundles(hook: string): Promise<void> {
  mkdirSync(DIRECTORY, { recursive: true })
  write('package.json', '{"type":"module"}')
  // Files that are bundled together share chunks, and many small chunks load more slowly than a few large ones.
  const bundles = {
    programs: { ...(await bundle(nodePrograms)), ...(await bundle(commandPrograms)) },
    entries: await bundle(entries),
  }
  const loader = JSON.stringify(urlOf(join(import.meta.dirname, 'load-bundles.js')))
  write(hook, `import { loadBundles } from ${loader}\nloadBundles(${JSON.stringify(bundles)})\n`)
  for (const name of readdirSync(DIRECTORY))
    if (ageMs(name) > KEPT_MS) rmSync(join(DIRECTORY, name), { force: true })
}

/** Returns the URL of each bundle by the URL of its source. */
async function bundle(paths: readonly string[]): Promise<Record<string, string>> {
  const { rolldown } = await import('rolldown')
  await using build = await rolldown({
    input: paths.map((path) => join(ROOT, path)),
    platform: 'node',
    external: (id) => SHARED_PACKAGES.some((name) => id === name || id.startsWith(`${name}/`)),
    checks: { pluginTimings: false, ineffectiveDynamicImport: false },
    plugins: [sourceLocations, commandIndex],
  })
  const { output } = await build.generate({
    format: 'esm',
    comments: false,
    entryFileNames: '[name]-[hash].js',
    chunkFileNames: '[name]-[hash].js',
  })
  const bundled: Record<string, string> = {}
  for (const file of output) {
    if (file.type !== 'chunk') continue
    write(file.fileName, file.code)
    if (file.isEntry) bundled[urlOf(file.facadeModuleId!)] = urlOf(join(DIRECTORY, file.fileName))
  }
  return bundled
}

/** Lets the CLI load only the command that it runs, as it does in the package. */
const commandIndex: Plugin = {
  name: 'command index',
  load: {
    filter: { id: /command-index\.ts$/ },
    async handler() {
      const { indexCommands } = await import('../../../src/cli/program.ts')
      return `export const commandIndex = ${JSON.stringify(await indexCommands())}`
    },
  },
}

/** Keeps `import.meta` pointing at the source file, because sources locate other files through it. */
const sourceLocations: Plugin = {
  name: 'source locations',
  transform: {
    filter: { code: 'import.meta.' },
    handler: (code, id) =>
      code
        .replaceAll('import.meta.url', JSON.stringify(urlOf(id)))
        .replaceAll('import.meta.dirname', JSON.stringify(dirname(id))),
  },
}

const urlOf = (path: string): string => pathToFileURL(path).href

/** A name contains the hash of its contents, so an existing file is current. Another run may be reading it. */
function write(name: string, text: string): void {
  const path = join(DIRECTORY, name)
  if (existsSync(path)) {
    utimesSync(path, new Date(), new Date())
    return
  }
  writeFileSync(`${path}.${process.pid}`, text)
  renameSync(`${path}.${process.pid}`, path)
}

const ageMs = (name: string): number =>
  Date.now() - (statSync(join(DIRECTORY, name), { throwIfNoEntry: false })?.mtimeMs ?? 0)
