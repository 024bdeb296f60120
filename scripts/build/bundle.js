// Bundles the JavaScript of the package as CommonJS, which `import`, `require`, jest and bundlers can all load. The ES module
// entries only re-export it, so a program has one copy of every class. Nothing is minified: stack traces show the source's names.
import { writeFileSync } from 'node:fs'
import { createRequire, isBuiltin } from 'node:module'
import { basename, dirname, join, relative, resolve, sep } from 'node:path'
import { rolldown } from 'rolldown'
import { esmEntries } from './esm-entries.js'
import { entryNames, manifest, src } from './layout.js'

const INSTALLED = Object.keys({
  ...manifest.dependencies,
  ...manifest.optionalDependencies,
  ...manifest.peerDependencies,
})
/** Hono is a peer dependency only for the types of `dure/hono`. Dure's servers run on their own, bundled copy. */
const EXTERNAL = INSTALLED.filter((name) => name !== 'hono')

/** How the source names a file that it starts as a thread or a process. */
const PROGRAM_URL = /^(?! *\*)(.*?)new URL\(\s*`([^`$]+)\$\{extname\(import\.meta\.url\)\}`/gm

const INPUT = {
  platform: 'node',
  external: (id) => isBuiltin(id) || EXTERNAL.some((name) => id === name || id.startsWith(`${name}/`)),
  checks: { pluginTimings: false, ineffectiveDynamicImport: false },
  onLog: (level, log, report) => report(level === 'warn' ? 'error' : level, log),
}
/** Users' bundlers and test runners parse the package, and not all of them know `using`. */
const TARGET = 'es2024'
const OUTPUT = {
  format: 'cjs',
  strict: true,
  // jest supports `import()` only behind a flag.
  dynamicImportInCjs: false,
  // Doc comments ship in the declarations.
  comments: { legal: true, annotation: true, jsdoc: false },
  minifyInternalExports: false,
}

/** Writes the JavaScript into `dist`, and returns the paths of all files that it was built from. */
export async function bundle(dist) {
  const names = [...entryNames.map((name) => `entries/${name}`), 'cli/main', 'cli/program']
  await using build = await rolldown({
    ...INPUT,
    input: Object.fromEntries(names.map((name) => [name, join(src, `${name}.ts`)])),
    transform: { target: TARGET, define: { 'import.meta.url': 'dureHost.url' } },
    plugins: [
      await embedWriterThread(),
      relocate(),
      defer('sql/database-factory.ts', 'sql/routed-database.ts', 'createRoutedDatabase'),
      defer('sql/database-factory.ts', 'sql/two-phase/joined-databases.ts', 'createJoinedDatabases'),
      defer('app/dure.ts', 'app/client-metrics.ts', 'clientMetrics'),
      defer('entries/index.ts', 'app/send-traces.ts', 'sendTraces'),
      defer('app/dure.ts', 'blocks/erase/erase.ts', 'erase'),
      defer('app/dure.ts', 'cluster/client/partitions/recover-keyspace.ts', 'recoverKeyspace'),
      defer('app/dure.ts', 'cluster/client/partitions/split-keyspace.ts', 'splitAndWait'),
      defer('blocks/schedule/due-times.ts', 'blocks/schedule/create-cron.ts', 'createCron'),
      defer('blocks/topic/topic.ts', 'blocks/topic/group/group-member.ts', 'GroupMember'),
      defer('blocks/saga/saga.ts', 'blocks/saga/worker/saga-worker.ts', 'SagaWorker'),
      readCommandIndex,
      importKafka,
      assignConstantExports,
      esmEntries,
    ],
  })
  const { output } = await build.write({
    ...OUTPUT,
    dir: dist,
    entryFileNames: '[name].cjs',
    chunkFileNames: 'chunks/[name].cjs',
  })
  await writeCommandIndex(dist)
  return output.flatMap((file) => file.moduleIds ?? [])
}

/** Embeds the storage writer's thread as a string: see start-writer-thread.ts. */
async function embedWriterThread() {
  const define = { 'import.meta.url': "require('node:worker_threads').workerData.packagesFrom" }
  await using build = await rolldown({
    ...INPUT,
    input: join(src, 'cluster/storage/table/lmdb/writer-thread.ts'),
    transform: { target: TARGET, define },
  })
  const [{ code }] = (await build.generate(OUTPUT)).output
  return {
    name: 'embed-writer-thread',
    load: {
      filter: { id: /writer-thread-code\.ts$/ },
      handler: () => `export const writerThreadCode = ${JSON.stringify(code)}`,
    },
    // Bundlers resolve this URL even in a branch that never runs, and the package has no such file.
    transform: {
      filter: { id: /start-writer-thread\.ts$/ },
      handler: (source) => source.replace("new URL('./writer-thread.ts', import.meta.url)", "''"),
    },
  }
}

/**
 * Builds the files that run as threads and processes, and rewrites paths that are relative to a source file. Every output file
 * is one folder below dist/, so one relative path is valid in all of them.
 */
function relocate() {
  const emitted = new Set()
  function handler(source, id) {
    if (!resolve(id).startsWith(src + sep)) return undefined
    const code = source
      .replace(PROGRAM_URL, (_match, before, path) => {
        const program = join(dirname(id), path)
        const [folder, ...rest] = relative(src, program).split(sep)
        const fileName = `${folder}/${rest.join('-')}.cjs`
        if (!emitted.has(fileName)) this.emitFile({ type: 'chunk', id: `${program}.ts`, fileName })
        emitted.add(fileName)
        return `${before}new URL('../${fileName}'`
      })
      .replace(/createRequire\(import\.meta\.url\)\('(\.\.\/)+package\.json'\)/g, () =>
        JSON.stringify({ version: manifest.version }),
      )
    if (/^(?! *\*).*(import\.meta\.(?!url)|extname\(import\.meta)/m.test(code)) {
      this.error(`${id} uses import.meta in a way that bundling would break; use the form in PROGRAM_URL`)
    }
    return code
  }
  return { name: 'relocate', transform: { filter: { code: 'import.meta' }, handler } }
}

/**
 * Makes the first call of a function or constructor from `importer` require its module. That is for code that many processes
 * never use, and whose caller cannot use `import()`, because it is synchronous or runs in virtual time.
 */
function defer(importer, path, exported) {
  const name = basename(path, '.ts')
  const chunk = `chunks/${name}.cjs`
  return {
    name: `defer-${name}`,
    buildStart() {
      this.emitFile({ type: 'chunk', id: join(src, path), fileName: chunk })
    },
    resolveId: {
      filter: { id: new RegExp(`/${name}\\.(ts|cjs)$`) },
      handler(id, from) {
        if (id.endsWith('.cjs')) return { id, external: 'absolute' }
        return from === join(src, importer) ? `\0${name}` : null
      },
    },
    load: {
      filter: { id: new RegExp(`^\0${name}$`) },
      handler: () => `export function ${exported}(...args) {
        const target = require('../${chunk}').${exported}
        return new.target ? new target(...args) : target(...args)
      }`,
    },
  }
}

const COMMAND_INDEX = 'command-index.cjs'

const readCommandIndex = {
  name: 'read-command-index',
  resolveId: {
    filter: { id: /^\.\/command-index\.ts$/ },
    handler: () => ({ id: `./${COMMAND_INDEX}`, external: 'absolute' }),
  },
}

/** Asks the built command line for its commands, so that it can later load only the one that runs: see src/cli/commands.ts. */
async function writeCommandIndex(dist) {
  const index = await createRequire(import.meta.url)(join(dist, 'cli/program.cjs')).indexCommands()
  writeFileSync(join(dist, 'cli', COMMAND_INDEX), `exports.commandIndex = ${JSON.stringify(index)}\n`)
}

/** The Kafka client is an ES module, which a user's bundler must see as an `import()`. */
const importKafka = {
  name: 'import-kafka',
  renderChunk: (code) =>
    code.replace(
      /Promise\.resolve\(\)\.then\(\(\) => [^\n]*?require\(("@platformatic\/kafka(?:\/apis)?")\)(, 1)?\)\)/g,
      'import($1)',
    ),
}

const EXPORT_GETTER =
  /^Object\.defineProperty\(exports, ["']([\w$]+)["'], \{\s+enumerable: true,\s+get: function ?\(\) \{\s+return ([\w$]+);\s+\}\s+\}\);$/gm
const CONSTANT = /^(?:(?:const|class|(?:async )?function\*?) ([\w$]+)|var ([\w$]+) = class\b)/gm

/** Shared chunks export each name through a getter. A constant needs none, and the main entry would load about 900 of them. */
const assignConstantExports = {
  name: 'assign-constant-exports',
  renderChunk(code, { fileName }) {
    if (!fileName.startsWith('chunks/')) return undefined
    const constants = new Set(Array.from(code.matchAll(CONSTANT), ([, name, className]) => name ?? className))
    return code.replace(EXPORT_GETTER, (getter, exported, local) =>
      constants.has(local) ? `exports.${exported} = ${local};` : getter,
    )
  },
}
