// Runs main.ts, and restarts it when a source file is saved. It lets a shutdown finish, even at a second save,
// or when Ctrl-C arrives both from the terminal and from npm or `dure postgres`.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type FSWatcher, readdirSync, watch } from 'node:fs'
import { join } from 'node:path'

const SOURCE = /\.([cm]?[jt]sx?|json)$/
const IGNORED_FOLDER = /^(\.|(data|dist)$)|node_modules$/

// One password for all restarts, so that an open console stays signed in.
process.env.CONSOLE_PASSWORD ||= crypto.randomUUID()

let app: ChildProcess
let watchers: FSWatcher[] = []
let isRestarting = false
let isExiting = false

function watchFolder(folder: string): FSWatcher[] {
  const below = readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => join(folder, name))
    .filter((path) => !IGNORED_FOLDER.test(path))
  return [watch(folder, (_, name) => SOURCE.test(name ?? '') && restart()), ...below.flatMap(watchFolder)]
}

function start(): void {
  for (const watcher of watchers) watcher.close()
  watchers = watchFolder('.')
  app = spawn(process.execPath, ['main.ts', '--dev'], { stdio: 'inherit' })
  app.on('exit', (code) => code && console.log('main.ts has failed; save a file to restart it'))
}

async function stop(): Promise<void> {
  if (!app.kill('SIGTERM')) return
  const stuck = setTimeout(() => {
    console.log('main.ts has not stopped in 10 seconds; killing it')
    app.kill('SIGKILL')
  }, 10_000)
  await once(app, 'exit')
  clearTimeout(stuck)
}

async function restart(): Promise<void> {
  if (isRestarting) return
  isRestarting = true
  console.log('restarting')
  await stop()
  isRestarting = false
  if (!isExiting) start()
}

async function exit(): Promise<void> {
  isExiting = true
  await stop()
  process.exit()
}

process.on('SIGINT', exit).on('SIGTERM', exit)
start()
