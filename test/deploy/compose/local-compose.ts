import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, chownSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { vi } from 'vitest'
import { ROOT } from './build-context.ts'
import { enter, type Image, PATH } from './image.ts'

/** A service as `docker compose config --format json` prints it. */
export interface Service {
  readonly image?: string
  readonly build?: { readonly context: string; readonly dockerfile: string }
  readonly entrypoint?: readonly string[] | null
  readonly command?: readonly string[] | null
  readonly hostname?: string
  readonly environment?: Readonly<Record<string, string>>
  readonly healthcheck?: { readonly test: readonly string[] }
  readonly depends_on?: Readonly<Record<string, { readonly condition: string }>>
  readonly ports?: readonly {
    readonly host_ip: string
    readonly published: string
    readonly target: number
  }[]
  readonly volumes?: readonly { readonly type: string; readonly source: string; readonly target: string }[]
}

interface Container {
  readonly pid: Promise<number>
  readonly exitCode: Promise<number | null>
  isRunning: boolean
  output: string
}

const ip = (...args: readonly string[]): Buffer => execFileSync('ip', args)

/**
 * Plays the Docker engine. Each service has a network namespace, a host name and its image's files. One more
 * namespace stands for the user's machine, where the ports are published. The real network is not changed.
 */
export class LocalCompose {
  readonly #directory: string
  readonly #services: Readonly<Record<string, Service>>
  readonly #imageOf: (service: Service) => Image
  readonly #host = `dure-compose-${process.pid}`
  readonly #containers = new Map<string, Container>()
  readonly #publisher: ChildProcess

  constructor(directory: string, services: Record<string, Service>, imageOf: (service: Service) => Image) {
    this.#directory = directory
    this.#services = services
    this.#imageOf = imageOf
    ip('netns', 'add', this.#host)
    ip('-n', this.#host, 'link', 'add', 'switch', 'address', '02:00:00:00:00:01', 'type', 'bridge')
    ip('-n', this.#host, 'address', 'add', '10.0.0.1/24', 'dev', 'switch')
    for (const link of ['lo', 'switch']) ip('-n', this.#host, 'link', 'set', link, 'up')
    const hosts = ['127.0.0.1 localhost']
    const mappings: string[] = []
    for (const [i, [name, { ports = [] }]] of Object.entries(services).entries()) {
      const address = `10.0.0.${i + 2}`
      this.#addNetwork(`${this.#host}-${name}`, `to-${i}`, address)
      hosts.push(`${address} ${name}`)
      mappings.push(...ports.map((port) => `${port.host_ip}:${port.published}=${address}:${port.target}`))
    }
    writeFileSync(join(directory, 'hosts'), `${hosts.join('\n')}\n`)
    const program = fileURLToPath(new URL('./publish-ports.ts', import.meta.url))
    const publisher = [process.execPath, program, ...mappings]
    this.#publisher = spawn('ip', ['netns', 'exec', this.#host, ...publisher], { stdio: 'inherit' })
  }

  /** Like `docker compose up --wait`. */
  async up(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.#startWithDependencies(name)))
    await Promise.all(names.map((name) => this.#untilHealthy(name)))
  }

  /** Returns the exit code. */
  async stop(name: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<number | null> {
    const container = this.#containers.get(name)!
    const pid = await container.pid
    if (container.isRunning) process.kill(pid, signal)
    return container.exitCode
  }

  logOf(name: string): string {
    return this.#containers.get(name)!.output
  }

  /** Like `docker compose exec`. */
  async exec(name: string, ...command: readonly string[]): Promise<string> {
    const { args, env } = this.#sandbox(name)
    return (await promisify(execFile)('ip', [...args, ...this.#asUser(name), ...command], { env })).stdout
  }

  /** Runs a command in the clone, on the user's machine. */
  async onHost(...command: readonly string[]): Promise<string> {
    return (await promisify(execFile)('ip', ['netns', 'exec', this.#host, ...command], { cwd: ROOT })).stdout
  }

  removeVolume(name: string): void {
    rmSync(join(this.#directory, 'volumes', name), { recursive: true })
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#containers.keys(), (name) => this.stop(name, 'SIGKILL')))
    if (this.#publisher.kill()) await once(this.#publisher, 'exit')
    for (const name of Object.keys(this.#services)) ip('netns', 'delete', `${this.#host}-${name}`)
    ip('netns', 'delete', this.#host)
  }

  logs(): string {
    return Array.from(this.#containers, ([name, { output }]) => `${name}:\n${output}`).join('\n')
  }

  #addNetwork(network: string, link: string, address: string): void {
    ip('netns', 'add', network)
    ip('-n', this.#host, 'link', 'add', link, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', network)
    ip('-n', this.#host, 'link', 'set', link, 'master', 'switch', 'up')
    ip('-n', network, 'address', 'add', `${address}/24`, 'dev', 'eth0')
    for (const own of ['lo', 'eth0']) ip('-n', network, 'link', 'set', own, 'up')
  }

  async #startWithDependencies(name: string): Promise<void> {
    const dependencies = Object.entries(this.#services[name]!.depends_on ?? {})
    await Promise.all(dependencies.map(([other]) => this.#startWithDependencies(other)))
    for (const [other, { condition }] of dependencies)
      if (condition === 'service_healthy') await this.#untilHealthy(other)
    if (!this.#containers.get(name)?.isRunning) this.#containers.set(name, this.#start(name))
  }

  #start(name: string): Container {
    const service = this.#services[name]!
    const command = [...(service.entrypoint ?? this.#imageOf(service).entrypoint), ...(service.command ?? [])]
    const { args, env } = this.#sandbox(name)
    const child = spawn('ip', [...args, '--as-pid-1', '--info-fd', '3', ...this.#asUser(name), ...command], {
      env,
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    })
    const container: Container = {
      pid: text(child.stdio[3] as Readable).then((info) => JSON.parse(info)['child-pid']),
      exitCode: once(child, 'close').then(([code]) => code),
      isRunning: true,
      output: '',
    }
    child.on('exit', () => (container.isRunning = false))
    for (const stream of [child.stdout!, child.stderr!])
      stream.on('data', (chunk: Buffer) => (container.output += chunk))
    return container
  }

  async #untilHealthy(name: string): Promise<void> {
    const container = this.#containers.get(name)!
    const [, ...check] = this.#services[name]!.healthcheck?.test ?? ['CMD', 'true']
    await vi.waitFor(async () => container.isRunning && (await this.exec(name, ...check)), {
      timeout: 600_000,
      interval: 5_000,
    })
    if (!container.isRunning)
      throw new Error(`${name} exited with ${await container.exitCode}:\n${container.output}`)
  }

  #asUser(name: string): string[] {
    const { uid } = this.#imageOf(this.#services[name]!)
    return ['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups']
  }

  #sandbox(name: string): { args: string[]; env: Record<string, string> } {
    const service = this.#services[name]!
    const { hostname = name, volumes = [], environment } = service
    const image = this.#imageOf(service)
    const mounts = volumes.flatMap(({ type, source, target }) =>
      type === 'bind'
        ? ['--ro-bind', source, target]
        : ['--bind', this.#volume(source, join(image.root, target)), target],
    )
    const args = [
      ...['netns', 'exec', `${this.#host}-${name}`, 'bwrap', ...enter(image)],
      ...['--unshare-uts', '--hostname', hostname, '--perms', '1777', '--tmpfs', '/tmp'],
      ...['--ro-bind', join(this.#directory, 'hosts'), '/etc/hosts', ...mounts],
    ]
    return { args, env: { PATH, HOME: '/tmp', HOSTNAME: hostname, ...environment } }
  }

  /** A new volume gets the owner and the mode of its mount point in the image. */
  #volume(name: string, mountPoint: string): string {
    const directory = join(this.#directory, 'volumes', name)
    if (mkdirSync(directory, { recursive: true }) !== undefined) {
      const { uid, mode } = statSync(mountPoint)
      chownSync(directory, uid, 0)
      chmodSync(directory, mode)
    }
    return directory
  }
}
