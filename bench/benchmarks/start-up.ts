import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const ROOT = join(import.meta.dirname, '../..')
const ROUNDS = { full: 100, normal: 30, quick: 5 } as const
/** The unit of the times in /proc. */
const TICK_MS = 10

const programs: Readonly<Record<string, readonly string[]>> = {
  'an empty ES module': ['empty.mjs'],
  "import 'dure'": ['dure.mjs'],
  "import 'pg-boss'": ['pg-boss.mjs'],
  'dure --help': ['node_modules/dure/bin/dure.js', '--help'],
}

/** The size of the packed package in an empty project, and the time of processes that load it, in alternating order. */
export async function startUp({
  directory,
  mode,
  rounds = ROUNDS[mode],
  progress,
}: Settings): Promise<Report> {
  progress('packing and installing Dure')
  install(directory)
  const sizes = readdirSync(join(directory, 'node_modules/dure'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => statSync(join(entry.parentPath, entry.name)).size)
  const sizeBytes = sizes.reduce((sum, size) => sum + size, 0)
  const times = Object.entries(programs).map(([name, args]) => ({
    name,
    args,
    fastestMs: Infinity,
    cpuMs: 0,
  }))
  // Fills the file cache and the command's compile cache.
  for (const { args } of times) run(directory, args)
  for (let round = 0; round < rounds; round++) {
    for (const time of times) {
      const { wallMs, cpuMs } = run(directory, time.args)
      time.fastestMs = Math.min(time.fastestMs, wallMs)
      time.cpuMs += cpuMs / rounds
    }
  }
  const table = formatTable(
    [
      { title: 'program', align: 'left' },
      { title: 'fastest ms', align: 'right' },
      { title: 'mean CPU ms', align: 'right' },
    ],
    times.map(({ name, fastestMs, cpuMs }) => [name, formatNumber(fastestMs), formatNumber(cpuMs)]),
  )
  const text = `${formatNumber(sizeBytes / 1e6)} MB in ${sizes.length} files\n\n${table}`
  return { benchmark: 'start-up', data: { sizeBytes, files: sizes.length, times }, text }
}

function install(directory: string): void {
  const npm = (cwd: string, args: readonly string[]): void => {
    execFileSync('npm', [...args, '--silent'], { cwd, shell: process.platform === 'win32' })
  }
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const { devDependencies } = JSON.parse(
    readFileSync(join(ROOT, 'dev-dependencies/bench/package.json'), 'utf8'),
  )
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, 'package.json'), '{ "private": true }')
  writeFileSync(join(directory, 'empty.mjs'), '')
  for (const name of ['dure', 'pg-boss']) writeFileSync(join(directory, `${name}.mjs`), `import '${name}'`)
  npm(ROOT, ['pack', '--pack-destination', directory])
  npm(directory, [
    'install',
    '--prefer-offline',
    `./dure-${version}.tgz`,
    `pg-boss@${devDependencies['pg-boss']}`,
  ])
}

function run(cwd: string, args: readonly string[]): { readonly wallMs: number; readonly cpuMs: number } {
  const [cpuBeforeMs, beganMs] = [childrenCpuMs(), performance.now()]
  execFileSync(process.execPath, args, { cwd, env: { ...process.env, NODE_OPTIONS: undefined } })
  return { wallMs: performance.now() - beganMs, cpuMs: childrenCpuMs() - cpuBeforeMs }
}

/** User and system time of all child processes that have ended. Only Linux reports it. */
function childrenCpuMs(): number {
  if (process.platform !== 'linux') return Number.NaN
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ')
  return (Number(fields[13]) + Number(fields[14])) * TICK_MS
}
