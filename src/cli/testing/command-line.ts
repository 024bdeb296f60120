import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { join } from 'node:path'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { connectRemote } from '../../cluster/client/remote/connect-remote.ts'
import { freeBasePort, releaseBasePort } from '../../proof/clusters/free-ports.ts'
import { removeSync } from '../../runtime/node/platform/files.ts'
import { type Ran, runInProcess } from './run-in-process.ts'

const MAIN = join(import.meta.dirname, '../main.ts')
const ENVIRONMENT = {
  ...process.env,
  NO_COLOR: '1',
  NODE_COMPILE_CACHE: join(import.meta.dirname, '../../../node_modules/.cache/compiled'),
}

/** A cluster that a test drives only through the CLI, as a user would, with real processes, ports and disks. */
export class TestCluster {
  readonly directory = temporaryDirectory('cli')
  readonly basePort: number
  /** The environment of the next `dure up`, and of its nodes. */
  readonly environment: NodeJS.ProcessEnv = { ...ENVIRONMENT }
  #up: ChildProcess | undefined
  #messages = ''

  private constructor(basePort: number) {
    this.basePort = basePort
  }

  /** Creates a test cluster. Its ports stay reserved until `dispose`, even while the nodes are stopped. */
  static async create(): Promise<TestCluster> {
    return new TestCluster(await freeBasePort())
  }

  /** Everything that `dure up` has written to stderr so far. */
  get messages(): string {
    return this.#messages
  }

  /** Runs `dure up` until it is ready. Throws with its output if it exits first. */
  async up(...args: readonly string[]): Promise<void> {
    const child = spawn(
      process.execPath,
      [MAIN, 'up', ...this.#where, '--base-port', String(this.basePort), ...args],
      {
        env: this.environment,
        stdio: ['ignore', 'ignore', 'pipe'],
      },
    )
    this.#up = child
    this.#messages = ''
    await new Promise<void>((resolve, reject) => {
      child.stderr!.setEncoding('utf8').on('data', (text: string) => {
        this.#messages += text
        if (this.#messages.includes('Ctrl-C stops the cluster')) resolve()
      })
      child.once('close', () => reject(new Error(this.#messages)))
    })
  }

  /** Runs a command in the test's own process. */
  run(...args: readonly string[]): Promise<Ran> {
    return runInProcess([...args, ...this.#where], { connect: connectRemote })
  }

  /** Runs a command in a child process, as a shell would. About ten times as expensive as `run`. */
  runProcess(...args: readonly string[]): Promise<Ran> {
    return new Promise((resolve) => {
      execFile(
        process.execPath,
        [MAIN, ...args, ...this.#where],
        { env: ENVIRONMENT },
        (error, stdout, stderr) => {
          resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr })
        },
      )
    })
  }

  /** Runs a command with `--json`, and returns the parsed output. */
  // biome-ignore lint/suspicious/noExplicitAny: the assertions check its shape.
  async json(...args: readonly string[]): Promise<any> {
    const { code, stdout, stderr } = await this.run(...args, '--json')
    if (stdout === '') throw new Error(`dure ${args.join(' ')} exited with ${code}: ${stderr}`)
    return JSON.parse(stdout)
  }

  /** Signals `dure up`, and resolves to its exit code once all nodes have exited. */
  stop(signal: NodeJS.Signals = 'SIGINT'): Promise<number | null> {
    const child = this.#up
    if (child === undefined || child.exitCode !== null) return Promise.resolve(child?.exitCode ?? null)
    return new Promise((resolve) => {
      // Wait for 'close', because 'exit' can fire before the child's last output has been read.
      child.once('close', resolve)
      child.kill(signal)
    })
  }

  async dispose(): Promise<void> {
    await this.stop()
    releaseBasePort(this.basePort)
    removeSync(this.directory)
  }

  get #where(): string[] {
    return ['--directory', this.directory]
  }
}
