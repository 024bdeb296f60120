// `install-packages.js [NAME …]`: installs what the package in the current folder lacks, apart from the named packages.
// It reports how many have arrived, because npm itself shows only a spinner, and only on a terminal.
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { takeLock } from '../lock.js'
import { root } from '../paths.js'
import { INSTALLED, lockedPackages, missingPackages, suits, summary } from './install.js'

/** A calling npm passes its settings on, as in `npm install --omit=optional` or `npm pack --dry-run`. These overrule them. */
const NPM_OPTIONS = [
  '--no-dry-run',
  '--no-package-lock-only',
  '--include=dev',
  '--include=optional',
  '--prefer-offline',
  '--no-progress',
  '--no-fund',
  '--no-audit',
  '--loglevel=error',
]

const LOCK = '.install-lock'
const INSTALL_MAX_MS = 30 * 60_000
const { isTTY } = process.stderr
const REPORT_EVERY_MS = isTTY ? 500 : 5_000
const CLEAR_LINE = '\r\x1b[K'

const lockFile = relative(root, resolve('package-lock.json'))
// A second npm would empty the folder under the first.
if (existsSync(LOCK))
  process.stderr.write(`dure: another command is installing the packages of ${lockFile} …\n`)
process.on('exit', takeLock(LOCK, INSTALL_MAX_MS))
const missing = missingPackages('.', process.argv.slice(2))
if (missing.length > 0) runNpm()

function runNpm() {
  const isFresh = !existsSync(INSTALLED)
  const what = isFresh ? `the packages of ${lockFile}` : `what is missing: ${summary(missing)}`
  process.stderr.write(`dure: installing ${what} …\n`)
  // `npm ci` empties node_modules first: never under a cluster that may be running from it.
  const command = isFresh ? ['ci'] : ['install', '--no-save']
  const { file, prefix, shell } = npm()
  const child = spawn(file, [...prefix, ...command, ...NPM_OPTIONS], {
    stdio: ['ignore', 'ignore', 2],
    // The root's `prepare` script reads this.
    env: { ...process.env, DURE_INSTALLING: '1' },
    shell,
  })
  const paths = expectedPaths()
  const reports = setInterval(report, REPORT_EVERY_MS, paths)
  // npm gets the terminal's Ctrl-C too, and then removes what it has written. The lock is held until it has ended.
  process.once('SIGINT', () => clearInterval(reports))
  child.on('error', (error) => end(1, `dure: npm could not be started: ${error.message}\n`))
  child.on('exit', (code, signal) => end(code ?? 1, signal === null ? '' : `dure: npm received ${signal}\n`))
}

function expectedPaths() {
  const locked = Object.entries(lockedPackages('.')).filter(([path, entry]) => path !== '' && suits(entry))
  // npm leaves out some optional packages, such as those for another C library.
  const required = locked.filter(([, entry]) => !entry.optional)
  return (required.length > 0 ? required : locked).map(([path]) => path)
}

function report(paths) {
  const arrived = paths.filter((path) => existsSync(join(path, 'package.json'))).length
  const line = `dure: ${arrived} of ${paths.length} packages after ${Math.round(process.uptime())} s`
  process.stderr.write(isTTY ? CLEAR_LINE + line : `${line}\n`)
}

function end(code, message) {
  process.stderr.write((isTTY ? CLEAR_LINE : '') + message)
  process.exit(code)
}

/** Under `npm start` npm says where it is; otherwise it is on the path (a command file on Windows). */
function npm() {
  const script = process.env.npm_execpath
  if (script?.endsWith('npm-cli.js') && existsSync(script))
    return { file: process.execPath, prefix: [script] }
  const windows = process.platform === 'win32'
  return { file: windows ? 'npm.cmd' : 'npm', prefix: [], shell: windows }
}
