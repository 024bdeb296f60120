import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { temporaryDirectory } from './temporary-directory.ts'

/** The environment without what npm and the test run have added. */
export function userEnvironment(): NodeJS.ProcessEnv {
  const added = /^(NODE_OPTIONS$|NODE_COMPILE_CACHE$|NODE_ENV$|DURE_|npm_(?!config_(registry|cache)$))/
  const kept = Object.entries(process.env).filter(([name]) => !added.test(name))
  const folders = process.env.PATH!.split(delimiter).filter((folder) => !folder.includes('node_modules'))
  return { ...Object.fromEntries(kept), PATH: folders.join(delimiter), NO_COLOR: '1' }
}

export interface RunningCommand {
  /** What it has printed so far, on both streams. */
  output(): string
  /** Rejects if the command ends without printing `text`. */
  printed(text: string): Promise<void>
  /** Presses Ctrl-C, and waits until all its processes have closed their output. */
  interrupt(): Promise<void>
  readonly exitCode: Promise<number | null>
}

/** A reader's shell, which starts in an empty directory. `cd` and `export` apply to later commands. */
export class Terminal implements AsyncDisposable {
  readonly #home = temporaryDirectory('terminal')
  readonly #started: RunningCommand[] = []
  #env: NodeJS.ProcessEnv = { ...userEnvironment(), PWD: this.#home }

  get directory(): string {
    return this.#env.PWD!
  }

  /** Runs a command to its end, and returns its output. Rejects if it fails. */
  async run(line: string): Promise<string> {
    const saved = join(this.#home, '.environment')
    const command = this.start(`{ ${line}\n} && node -p 'JSON.stringify(process.env)' >'${saved}'`)
    const code = await command.exitCode
    if (code !== 0) throw new Error(`\`${line}\` ended with exit code ${code}:\n${command.output()}`)
    this.#env = JSON.parse(readFileSync(saved, 'utf8'))
    return command.output()
  }

  /** Starts a command that keeps running, as if in another window. */
  start(line: string): RunningCommand {
    const child = spawn('bash', ['-c', line], {
      cwd: this.directory,
      env: this.#env,
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    })
    let output = ''
    const streams = [child.stdout, child.stderr]
    for (const stream of streams) stream.setEncoding('utf8').on('data', (text: string) => (output += text))
    const exitCode = once(child, 'close').then(([code]) => code as number | null)
    const command: RunningCommand = {
      exitCode,
      output: () => output,
      printed: (text) =>
        new Promise((resolve, reject) => {
          const check = () => output.includes(text) && resolve()
          check()
          for (const stream of streams) stream.on('data', check)
          exitCode.then(() => reject(new Error(`\`${line}\` ended without "${text}":\n${output}`)), reject)
        }),
      async interrupt() {
        if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGINT')
        await exitCode
      },
    }
    this.#started.push(command)
    return command
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const command of this.#started.toReversed()) await command.interrupt()
    rmSync(this.#home, { recursive: true, force: true })
  }
}
