import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, rmSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { findEtcdLeader } from '../../../bench/contenders/etcd/etcd-client.ts'
import { ServerProcess } from '../../../bench/contenders/server-process.ts'
import { etcd } from '../../../src/engines/etcd/etcd.ts'
import type { EtcdOptions } from '../../../src/engines/etcd/options.ts'
import { hasExactProgress } from '../../../src/engines/etcd/watch/exact-progress.ts'
import { codeOf } from '../../../src/foundation/error-details.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { pause } from '../../../src/proof/clusters/wait-for.ts'
import { hasPrerequisite } from '../prerequisite.ts'
import { temporaryDirectory } from '../temporary-directory.ts'
import { EtcdAdmin } from './etcd-admin.ts'

const START_TIMEOUT_MS = 30_000

/** The etcd executables to test with: those in `ETCD`, separated like PATH, or else the installed one. */
export const etcdPrograms: readonly string[] = findPrograms()

export const requireEtcd = (): boolean =>
  hasPrerequisite({
    name: 'etcd',
    isPresent: etcdPrograms.length > 0,
    remedy: 'apt-get install etcd-server, or name the program in ETCD',
    requiredBy: 'DURE_REQUIRE_ENGINES',
  })

function findPrograms(): string[] {
  const named = (process.env.ETCD ?? '').split(delimiter).filter((path) => path !== '')
  if (named.length > 0) return named
  const directories = [...(process.env.PATH ?? '').split(delimiter), '/usr/bin', '/usr/local/bin']
  const found = directories.map((directory) => join(directory, 'etcd')).find(existsSync)
  return found === undefined ? [] : [found]
}

/** Certificates of the cluster; see `certificates.ts`. */
export interface ServerTls {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

/** An etcd cluster on loopback, with its own data directory. */
export class EtcdCluster implements AsyncDisposable {
  readonly #program: string
  readonly #directory = temporaryDirectory('etcd')
  readonly #members: { readonly args: readonly string[]; process: ServerProcess }[] = []
  #ports: readonly number[] = []
  readonly #size: number
  readonly #extra: readonly string[]
  readonly #tls: ServerTls | undefined

  constructor(options: {
    readonly program: string
    readonly size?: number
    readonly args?: readonly string[]
    readonly tls?: ServerTls
  }) {
    this.#program = options.program
    this.#size = options.size ?? 1
    this.#extra = options.args ?? []
    this.#tls = options.tls
  }

  get endpoints(): readonly string[] {
    return this.#ports.slice(0, this.#size).map((port) => `127.0.0.1:${port}`)
  }

  /**
   * Since 3.4.25 and 3.5.8, a progress notification never overtakes changes, so it can advance the cursor of an idle
   * watch.
   */
  get tellsExactProgress(): boolean {
    return hasExactProgress(/\d+\.\d+\.\d+/.exec(this.version)![0])
  }

  /** The version that the executable reports. */
  get version(): string {
    return execFileSync(this.#program, ['--version'], { encoding: 'utf8' })
  }

  /** The member's data directory, which may be filled before `start`. */
  directoryOf(member: number): string {
    return join(this.#directory, `member${member}`)
  }

  pid(member: number): number {
    return this.#members[member]!.process.pid
  }

  /** Includes the credentials that a client needs. */
  async start(options: Partial<EtcdOptions> = {}): Promise<void> {
    this.#ports = await freePorts(this.#size * 2)
    for (let member = 0; member < this.#size; member++) {
      const args = this.#argsOf(member, 'one')
      this.#members.push({ args, process: this.#spawn(member, args) })
    }
    await this.ready(options)
  }

  /** Waits until a strong read succeeds, using credentials if the cluster requires them. */
  async ready(options: Partial<EtcdOptions> = {}): Promise<void> {
    await using store = await etcd({ endpoints: this.endpoints, ...options }).open()
    try {
      await store.cursor({ timeoutMs: START_TIMEOUT_MS })
    } catch (cause) {
      // The refusal of an older store also took a strong read.
      if (codeOf(cause) === 'data-directory') return
      const output = this.#members.map(({ process }) => process.lastOutput).join('\n')
      throw new Error(`etcd did not start; it wrote:\n${output}`, { cause })
    }
  }

  /** Adds a learner, which replicates but does not vote. Returns its endpoint without waiting for it to be ready. */
  async addLearner(): Promise<string> {
    const [clientPort, peerPort] = await freePorts(2)
    const peerUrl = `http://127.0.0.1:${peerPort}`
    await new EtcdAdmin(this.endpoints[0]!).addLearner(peerUrl)
    const member = this.#members.length
    const args = this.#argsFor({
      member,
      clientPort: clientPort!,
      peerUrl,
      state: 'existing',
      token: 'one',
      peerUrls: [...this.#peerUrls, peerUrl],
    })
    this.#members.push({ args, process: this.#spawn(member, args) })
    return `127.0.0.1:${clientPort}`
  }

  async leader(): Promise<number> {
    return (await findEtcdLeader(this.endpoints)).node
  }

  /** Kills the leader with `kill -9`, and restarts it after a new leader is elected. */
  async killLeader(): Promise<void> {
    const leader = await this.leader()
    this.kill(leader)
    if (this.#size > 1) await this.ready()
    await pause(500)
    await this.restart(leader)
    await this.ready()
  }

  kill(member: number): void {
    this.#members[member]!.process.kill()
  }

  async killAndWait(member: number): Promise<void> {
    this.kill(member)
    await this.#members[member]!.process.exited
  }

  /** Restarts a killed member. `wiped` uses an empty directory, and `token` gives it a different cluster id. */
  async restart(
    member: number,
    options: { readonly wiped?: boolean; readonly token?: string } = {},
  ): Promise<void> {
    const entry = this.#members[member]!
    await entry.process.exited
    if (options.wiped === true) rmSync(this.directoryOf(member), { recursive: true, force: true })
    entry.process = this.#spawn(
      member,
      options.token === undefined ? entry.args : this.#argsOf(member, options.token),
    )
  }

  /** Copies the data of a one-member cluster. The returned function rolls the cluster back to that copy. */
  async backUp(): Promise<() => Promise<void>> {
    const copyWhileDown = async (from: string, to: string) => {
      await this.killAndWait(0)
      rmSync(to, { recursive: true, force: true })
      cpSync(from, to, { recursive: true })
      await this.restart(0)
      await this.ready()
    }
    const backup = join(this.#directory, 'backup')
    await copyWhileDown(this.directoryOf(0), backup)
    return () => copyWhileDown(backup, this.directoryOf(0))
  }

  stop(member: number): void {
    process.kill(this.pid(member), 'SIGSTOP')
  }

  go(member: number): void {
    process.kill(this.pid(member), 'SIGCONT')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.#members) process.kill()
    await Promise.all(this.#members.map(({ process }) => process.exited))
    rmSync(this.#directory, { recursive: true, force: true })
  }

  get #peerUrls(): readonly string[] {
    return this.#ports.slice(this.#size).map((port) => `http://127.0.0.1:${port}`)
  }

  #argsOf(member: number, token: string): readonly string[] {
    const peerUrls = this.#peerUrls
    const peerUrl = peerUrls[member]!
    return this.#argsFor({ member, clientPort: this.#ports[member]!, peerUrl, peerUrls, state: 'new', token })
  }

  #argsFor(options: {
    readonly member: number
    readonly clientPort: number
    readonly peerUrl: string
    /** Of all members. */
    readonly peerUrls: readonly string[]
    readonly state: 'new' | 'existing'
    readonly token: string
  }): readonly string[] {
    const { member, clientPort, peerUrl, peerUrls, state, token } = options
    const tls = this.#tls
    const clientUrl = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${clientPort}`
    return [
      '--name',
      `member${member}`,
      '--data-dir',
      this.directoryOf(member),
      '--listen-client-urls',
      clientUrl,
      '--advertise-client-urls',
      clientUrl,
      '--listen-peer-urls',
      peerUrl,
      '--initial-advertise-peer-urls',
      peerUrl,
      '--initial-cluster',
      peerUrls.map((url, i) => `member${i}=${url}`).join(','),
      '--initial-cluster-state',
      state,
      '--initial-cluster-token',
      token,
      '--logger',
      'zap',
      '--log-level',
      'error',
      ...(tls === undefined
        ? []
        : [
            '--client-cert-auth',
            '--trusted-ca-file',
            tls.ca,
            '--cert-file',
            tls.cert,
            '--key-file',
            tls.key,
          ]),
      ...this.#extra,
    ]
  }

  #spawn(member: number, args: readonly string[]): ServerProcess {
    return new ServerProcess({
      program: this.#program,
      args,
      logPath: join(this.#directory, `member${member}.log`),
    })
  }
}

/** Opens a store that is closed when the test ends. */
export const openStore = (cluster: EtcdCluster, options: Partial<EtcdOptions> = {}): Promise<KeyValueStore> =>
  etcd({ endpoints: cluster.endpoints, ...options }).open()
