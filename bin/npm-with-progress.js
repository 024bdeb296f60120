// `npm-with-progress.js ARGUMENT …`: runs npm in the current folder, and reports how many of its locked packages have arrived.
// npm itself shows only a spinner, and only on a terminal. Plain JavaScript for any Node from 20 on.
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { lockedPackages, suits } from './install.js'

const { isTTY } = process.stderr
const REPORT_EVERY_MS = isTTY ? 500 : 5_000
const CLEAR_LINE = '\r\x1b[K'

const locked = Object.entries(lockedPackages('.')).filter(([path, entry]) => path !== '' && suits(entry))
// npm leaves out some optional packages, such as those for another C library.
const required = locked.filter(([, entry]) => !entry.optional)
const paths = (required.length > 0 ? required : locked).map(([path]) => path)
const { file, prefix, shell } = npm()
const child = spawn(file, [...prefix, ...process.argv.slice(2)], { stdio: ['ignore', 'ignore', 2], shell })
setInterval(report, REPORT_EVERY_MS)
child.on('error', (error) => end(1, `dure: npm could not be started: ${error.message}\n`))
child.on('exit', (code, signal) => end(code ?? 1, signal === null ? '' : `dure: npm received ${signal}\n`))

function report() {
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
