import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { delimiter, dirname, join } from 'node:path'
import { expect, vi } from 'vitest'
import { codeBlocks, readPage } from '../../support/pages/page.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

export type Environment = Readonly<Record<string, string>>

export interface Guide {
  /** Relative to the root. */
  readonly page: string
  /** The title of a `##` section; the whole page by default. */
  readonly section?: string
}

const WAIT_MS_MAX = 600_000

const NO_TELEMETRY: Environment = {
  DO_NOT_TRACK: '1',
  NEXT_TELEMETRY_DISABLED: '1',
  DENO_NO_UPDATE_CHECK: '1',
  npm_config_update_notifier: 'false',
  pnpm_config_update_notifier: 'false',
}

/** Set by vitest or by `npm test`, or read by the guides' programs. */
const NOT_INHERITED =
  /^(NODE_(OPTIONS|ENV|COMPILE_CACHE)|VITEST.*|TEST|DATABASE_URL|CLUSTER|npm_(package_.*|lifecycle_.*|config_(local_prefix|loglevel)))$/

export interface Program {
  /** Stdout and stderr so far. */
  output(): string
  /** Waits until the output matches, and returns the match. */
  printed(pattern: RegExp): Promise<string>
  /** Resolves with the exit code, or the signal. */
  readonly ended: Promise<number | string>
  /** Sends `SIGTERM`, and waits until the program has ended. */
  stop(): Promise<number | string>
}

/** An empty project in a temporary directory, in which a test follows one guide. */
export class Project implements AsyncDisposable {
  readonly directory: string
  readonly #files = new Map<string, string>()
  readonly #commands: readonly string[]
  readonly #cleanup = new AsyncDisposableStack()

  static async create({ page, section }: Guide): Promise<Project> {
    // A reader follows the page's introduction, and then one section.
    const [introduction, ...sections] = (await readPage(page)).split(/^## /m)
    const followed = sections.filter((text) => section === undefined || text.startsWith(`${section}\n`))
    expect(followed, `the section ${section} of ${page}`).not.toEqual([])
    return new Project(temporaryDirectory('stack'), [introduction, ...followed].join('\n'))
  }

  private constructor(directory: string, page: string) {
    this.directory = directory
    this.#cleanup.defer(() => rm(directory, { recursive: true, force: true }))
    const blocks = codeBlocks(page)
    this.#commands = blocks.flatMap(({ language, code }) => (language === 'sh' ? code.split('\n') : []))
    for (const { code } of blocks.filter(({ language }) => language !== 'sh')) {
      const path = code.match(/^(?:\/\/|#) (\S+)\n/)?.[1]
      expect(path, `a program of a guide starts with a comment that names its file:\n${code}`).toBeDefined()
      this.#files.set(path!, code)
    }
  }

  /** Writes the guide's programs. */
  async saveFiles(): Promise<void> {
    for (const [path, code] of this.#files) await this.write(path, code)
  }

  /** Returns a program as the guide shows it. */
  source(path: string): string {
    return this.#files.get(path)!
  }

  /** Returns `command`, and fails unless the guide shows it. */
  documented(command: string): string {
    expect(this.#commands).toContain(command)
    return command
  }

  async write(path: string, content: string | object): Promise<void> {
    const file = join(this.directory, path)
    await mkdir(dirname(file), { recursive: true })
    await writeFile(file, typeof content === 'string' ? content : JSON.stringify(content))
  }

  /** Runs a command that must succeed, and returns its output. */
  async run(command: string, env: Environment = {}): Promise<string> {
    const program = this.start(command, env)
    expect(await program.ended, `${command}\n${program.output()}`).toBe(0)
    return program.output()
  }

  /** Starts a command. Its words are separated by spaces, and no shell is involved. */
  start(command: string, env: Environment = {}): Program {
    // `npx` is left out, so that a signal reaches the program itself. PATH has the project's programs.
    const [name, ...args] = command.replace(/^npx /, '').split(' ')
    const inherited = Object.entries(process.env).filter(([key]) => !NOT_INHERITED.test(key))
    const path = [join(this.directory, 'node_modules/.bin'), dirname(process.execPath), process.env.PATH]
    const child = spawn(name!, args, {
      cwd: this.directory,
      env: {
        ...Object.fromEntries(inherited),
        ...NO_TELEMETRY,
        NO_COLOR: '1',
        PATH: path.join(delimiter),
        ...env,
      },
      stdio: ['ignore', 'pipe', 'pipe'],
      // A program that hangs fails the test with its output, instead of a timeout without it.
      timeout: WAIT_MS_MAX,
      killSignal: 'SIGKILL',
    })
    let output = ''
    let hasEnded = false
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text) => (output += text))
    const ended = once(child, 'close')
      .then(([code, signal]) => (code ?? signal) as number | string)
      .finally(() => (hasEnded = true))
    const stop = () => {
      child.kill('SIGTERM')
      return ended
    }
    this.#cleanup.defer(async () => void (await stop()))
    return {
      ended,
      output: () => output,
      async printed(pattern) {
        await vi.waitUntil(() => hasEnded || pattern.test(output), { timeout: 2 * WAIT_MS_MAX })
        expect(output, `the output of ${command}`).toMatch(pattern)
        return output.match(pattern)![0]
      },
      stop,
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync()
  }
}
