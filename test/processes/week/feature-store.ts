import { createReadStream, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { TestCluster } from '../../../src/cli/testing/command-line.ts'
import { type Ran, runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../../src/cluster/client/remote/connect-remote.ts'
import { readClusterFile } from '../../../src/cluster/local/cluster-file.ts'
import { addressesOf, type NodeAddress } from '../../../src/cluster/local/layout.ts'
import { askSupervisor } from '../../../src/cluster/supervisor/control-client.ts'
import type { NodeStatus } from '../../../src/cluster/wire/node-status.ts'
import { open } from '../../../src/entries/index.ts'
import type { Feature } from '../../support/clusters/features.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { SlowPath } from '../slow-path.ts'

const WRITE_PAUSE_MS = 50
const WRITE_TIMEOUT_MS = 30_000

/** A local cluster, operated through the command line with its default timeouts. */
export class FeatureStore implements AsyncDisposable {
  readonly #cluster: TestCluster
  readonly #files = temporaryDirectory('week')
  readonly #backup = join(this.#files, 'week.dure')
  #path: SlowPath | undefined

  constructor(cluster: TestCluster) {
    this.#cluster = cluster
  }

  get nodes(): number[] {
    return this.#addresses.map(({ node }) => node)
  }

  /** Runs a command that must succeed, and returns its JSON output. */
  async run(...words: readonly (string | number)[]) {
    return outputOf(words.join(' '), await this.#cluster.run(...words.map(String), '--json'))
  }

  async import(keyspace: string, lines: AsyncIterable<Buffer>, ttl: string | undefined): Promise<void> {
    const target = ['--directory', this.#cluster.directory, '--keyspace', keyspace]
    const args = ['import', '-', '--key', '{id}', ...target, ...(ttl ? ['--ttl', ttl] : []), '--json']
    const stdin = Readable.from(lines, { highWaterMark: 1 })
    outputOf('import', await runInProcess(args, { stdin, connect: connectRemote }))
  }

  /** Reads every key as an application does. */
  async *list(keyspace: string): AsyncGenerator<Feature> {
    await using dure = await open({ connect: this.#addresses.map(({ peer }) => peer) })
    yield* dure.keyspace(keyspace).list()
  }

  /** Reads every key through `dure export`, which also shows its TTL. */
  async *export(keyspace: string): AsyncGenerator<Feature> {
    const file = join(this.#files, `${keyspace}.jsonl`)
    await this.run('export', file, '--keyspace', keyspace)
    for await (const line of createInterface({ input: createReadStream(file) })) {
      const { key, value, ttl_ms } = JSON.parse(line)
      yield { key, value, hasTtl: ttl_ms !== undefined }
    }
  }

  async addNode(node: number): Promise<void> {
    await this.run('member', 'add', node)
    await this.run('member', 'promote', node)
    expect(await this.#cluster.run('keyspace', 'rebalance')).toMatchObject({ code: 0 })
  }

  async cutOff(node: number): Promise<void> {
    await this.run('partition', '--split', `${node}|${this.nodes.filter((other) => other !== node)}`)
  }

  /** Stops the cluster, and starts it with wall clocks that are ahead from then on. */
  async restartLater(aheadMs: number): Promise<void> {
    await this.#cluster.stop()
    const script = encodeURIComponent(`const { now } = Date; Date.now = () => now() + ${aheadMs}`)
    this.#cluster.environment.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --import=data:text/javascript,${script}`
    await this.#cluster.up()
  }

  /** Stops the cluster, and starts it so that the other nodes reach `node` through a path that can be slowed down. */
  async restartWithPathTo(node: number): Promise<SlowPath> {
    await this.#cluster.stop()
    this.#path = await SlowPath.to(this.#addresses.find((each) => each.node === node)!.peer)
    this.#cluster.environment.NODE_OPTIONS = this.#path.nodeOptions
    await this.#cluster.up()
    return this.#path
  }

  /** Does `work` while an application writes to an ordinary keyspace. Fails if one of its writes fails. */
  async whileWriting(work: () => Promise<unknown>): Promise<void> {
    await using dure = await open({ connect: this.#addresses.map(({ peer }) => peer) })
    let isDone = false
    const write = async () => {
      for (let count = 0; !isDone; await sleep(WRITE_PAUSE_MS))
        await dure.keyspace('pulse').put('count', ++count, { timeoutMs: WRITE_TIMEOUT_MS })
    }
    await Promise.all([write(), work().finally(() => (isDone = true))])
  }

  async backUp(): Promise<void> {
    await this.run('backup', this.#backup)
  }

  /** Destroys the cluster, and starts one of the same size from the backup. */
  async restore(): Promise<void> {
    const { directory, basePort } = this.#cluster
    const nodeCount = this.nodes.length
    await this.#cluster.stop()
    rmSync(directory, { recursive: true })
    await this.run(
      'restore',
      this.#backup,
      '--into',
      directory,
      '--nodes',
      nodeCount,
      '--base-port',
      basePort,
    )
    await this.#cluster.up()
  }

  async statuses(): Promise<NodeStatus[]> {
    return (await this.#fetchAll('/status')).map((body) => JSON.parse(body))
  }

  /** The value of a metric on each node. */
  async metric(name: string): Promise<number[]> {
    const sample = new RegExp(`^${name}\\b.* (\\d+)$`, 'm')
    return (await this.#fetchAll('/metrics')).map((body) => Number(sample.exec(body)?.[1]))
  }

  /** The process IDs of the members. Fails if one has crashed. */
  async pids(): Promise<number[]> {
    const processes = await askSupervisor(this.#cluster.directory, { command: 'nodes' })
    expect(processes.filter(({ state }) => state !== 'running')).toEqual([])
    return processes.map(({ pid }) => pid!)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster.dispose()
    this.#path?.[Symbol.dispose]()
    rmSync(this.#files, { recursive: true })
  }

  get #addresses(): NodeAddress[] {
    return addressesOf(readClusterFile(this.#cluster.directory)!)
  }

  #fetchAll(path: string): Promise<string[]> {
    return Promise.all(this.#addresses.map(async ({ http }) => (await fetch(`http://${http}${path}`)).text()))
  }
}

function outputOf(command: string, { code, stdout, stderr }: Ran) {
  if (code !== 0) throw new Error(`dure ${command} exited with ${code}: ${stderr}${stdout}`)
  return stdout === '' ? undefined : JSON.parse(stdout)
}
