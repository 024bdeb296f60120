// `npm run check`: types, lint and format, and the tidy tests, side by side. What has not changed since the last run is
// not compiled or linted again; delete .cache/check to start afresh.
import { execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './paths.js'

/** A change to one of these can change Biome's verdict on any file. Otherwise its rules look at each file alone. */
const LINT_SETTINGS = /(^|\/)(biome\.jsonc?|\.editorconfig|\.gitignore|package(-lock)?\.json)$/
/** Windows limits the length of a command. */
const LINT_PATHS_MAX = 200

const startedMs = Date.now()
const modules = join(root, 'node_modules')
const cache = join(root, '.cache/check')
mkdirSync(cache, { recursive: true })
// The compiler keeps nearly all that it allocates, so Go's garbage collector finds little to free.
process.env.GOGC ??= '400'

/** Checks a project incrementally, with `settings` on top of its own. */
function types(name, project, { compilerOptions, references }) {
  const path = join(cache, `${name.replaceAll(/\W/g, '-')}.json`)
  const settings = {
    extends: join(root, project),
    compilerOptions: { incremental: true, tsBuildInfoFile: `${path}.tsbuildinfo`, ...compilerOptions },
    references,
  }
  writeFileSync(path, JSON.stringify(settings))
  return {
    name: `types of ${name}`,
    script: join(modules, 'typescript/bin/tsc'),
    // The compiler's threads repeat much of each other's work, and the checks already run side by side.
    args: ['--singleThreaded', '-p', path],
    path,
  }
}

const ofPackage = types('the package', 'tsconfig.build.json', {
  compilerOptions: { composite: true, outDir: join(cache, 'declarations') },
})
/** Reads the package's declarations instead of checking its sources again, so it ignores an edit that leaves them unchanged. */
const againstPackage = (name, project) => ({
  ...types(name, project, {
    // Nothing is emitted, and the compiler refuses to rewrite an import from another project.
    compilerOptions: { rewriteRelativeImportExtensions: false },
    references: [{ path: ofPackage.path }],
  }),
  after: ofPackage,
})

/** Biome has no cache, so it gets only the files that have changed since it last passed. */
function lint() {
  const record = join(cache, 'linted.txt')
  const passed = new Set(existsSync(record) ? readFileSync(record, 'utf8').split('\n') : [])
  const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '-z'], {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: Number.POSITIVE_INFINITY,
  })
    .split('\0')
    .filter((path) => path !== '' && existsSync(join(root, path)))
    .map((path) => ({ path, version: `${path} ${statSync(join(root, path)).ctimeMs}` }))
  const changed = files.filter(({ version }) => !passed.has(version)).map(({ path }) => path)
  const needsAll = changed.length > LINT_PATHS_MAX || changed.some((path) => LINT_SETTINGS.test(path))
  // Without any path, Biome would check everything.
  const paths = needsAll ? [root] : ['biome.json', ...changed]
  return {
    name: 'lint and format',
    script: join(modules, '@biomejs/biome/bin/biome'),
    args: ['check', '--error-on-warnings', '--files-ignore-unknown=true', ...paths],
    onPassed: () => writeFileSync(record, files.map(({ version }) => version).join('\n')),
  }
}

const checks = [
  ofPackage,
  againstPackage('tests and tools', 'tsconfig.json'),
  againstPackage('the dashboard', 'src/dashboard/ui/page/tsconfig.json'),
  againstPackage('the shop page', 'examples/tsconfig.json'),
  // These are small, and the sources that they import must compile with their settings too.
  types('the report', 'src/proof/report/page/tsconfig.json', {}),
  types('the figures', 'docs/.vitepress/figures/tsconfig.json', {}),
  lint(),
  {
    name: 'tidy',
    script: join(modules, 'vitest/vitest.mjs'),
    args: ['run', '--root', root, 'test/tooling/tidy'],
  },
]

const runs = new Map()
for (const check of checks)
  runs.set(
    check,
    Promise.resolve(runs.get(check.after)).then(() => runCheck(check)),
  )
const results = await Promise.all(runs.values())
for (const { name, code, output, tookMs } of results) {
  if (code !== 0) process.stdout.write(`\n── ${name} ──\n${output.trimEnd()}\n`)
  process.stdout.write(
    `${code === 0 ? 'ok    ' : 'FAILED'}  ${name.padEnd(24)} ${(tookMs / 1000).toFixed(1)} s\n`,
  )
}
process.stdout.write(`${((Date.now() - startedMs) / 1000).toFixed(1)} s in all\n`)
process.exitCode = results.every(({ code }) => code === 0) ? 0 : 1

function runCheck({ name, script, args, onPassed }) {
  return new Promise((resolve) => {
    const beganMs = Date.now()
    const child = spawn(process.execPath, [script, ...args], { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] })
    let output = ''
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text) => (output += text))
    child.on('error', (error) =>
      resolve({ name, code: 1, output: error.message, tookMs: Date.now() - beganMs }),
    )
    child.on('close', (code) => {
      if (code === 0) onPassed?.()
      resolve({ name, code, output, tookMs: Date.now() - beganMs })
    })
  })
}
