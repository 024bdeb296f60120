import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { TestCluster } from '../../../src/cli/testing/command-line.ts'
import { connectRemote } from '../../../src/cluster/client/remote/connect-remote.ts'
import { readClusterFile } from '../../../src/cluster/local/cluster-file.ts'
import { addressesOf } from '../../../src/cluster/local/layout.ts'
import type { Named, OperatedCluster } from '../../../src/proof/operations/operated-cluster.ts'
import {
  type OperationName,
  OperationsRun,
  operationNames,
} from '../../../src/proof/operations/operations-run.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { isLong } from '../../support/size.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

/** New clusters are started until this time is over. The first one always runs to its end. */
const SECONDS = Number(process.env.DURE_OPERATIONS_SECONDS ?? 0)
const NODES = isLong ? 4 : 3
/** In CI, test/pages/operations-page.slow.system.test.ts performs every operation on a simulated cluster. */
const OPERATIONS: readonly OperationName[] = isLong
  ? [...operationNames, 'add']
  : ['add', 'backup and restore']
const PATIENT = ['--timeout-ms', '60000']

const keyspacesIn = (losses: readonly { readonly keyspace: string }[]): Named =>
  losses.map(({ keyspace }) => keyspace)

/** A cluster of real processes, operated through the command line alone. */
class CommandLineOperator implements OperatedCluster {
  // Workers log every restart of the cluster.
  readonly runtime = { ...nodeTime, logger: undefined }
  readonly #cluster: TestCluster
  readonly #backups = temporaryDirectory('operations')
  readonly #backup = join(this.#backups, 'all.dure')

  constructor(cluster: TestCluster) {
    this.#cluster = cluster
  }

  async connect() {
    const addresses = addressesOf(readClusterFile(this.#cluster.directory)!).map(({ peer }) => peer)
    return { store: await connectRemote({ addresses }), runtime: this.runtime }
  }

  async add(node: number): Promise<void> {
    await this.#run('member', 'add', `${node}`, ...PATIENT)
    await this.#run('member', 'promote', `${node}`, ...PATIENT)
  }

  async drain(node: number): Promise<void> {
    await this.#run('member', 'drain', `${node}`, ...PATIENT)
  }

  async undoDrain(node: number): Promise<void> {
    await this.#run('member', 'drain', `${node}`, '--undo', ...PATIENT)
  }

  async remove(node: number): Promise<Named> {
    return keyspacesIn((await this.#run('member', 'remove', `${node}`, ...PATIENT)).lost)
  }

  async kill(node: number): Promise<void> {
    await this.#run('kill', `${node}`)
  }

  async replace(dead: number, node: number): Promise<Named> {
    return keyspacesIn(
      (await this.#run('member', 'replace', `${dead}`, `${node}`, '--force', ...PATIENT)).lost,
    )
  }

  async restartRolling(): Promise<void> {
    await this.#run('restart', '--rolling')
  }

  async backup({ allowIncomplete }: { readonly allowIncomplete: boolean }): Promise<Named> {
    const flags = allowIncomplete ? ['--allow-incomplete'] : PATIENT
    return keyspacesIn((await this.#run('backup', this.#backup, '--force', ...flags)).missing)
  }

  async restore(nodeCount: number): Promise<void> {
    const { directory, basePort } = this.#cluster
    await this.#cluster.stop()
    rmSync(directory, { recursive: true })
    await this.#run(
      'restore',
      this.#backup,
      '--allow-incomplete',
      '--into',
      directory,
      '--nodes',
      `${nodeCount}`,
      '--base-port',
      `${basePort}`,
    )
    await this.#cluster.up()
  }

  async recover(survivors: readonly number[]) {
    const { directory } = this.#cluster
    await this.#cluster.stop()
    for (const name of readdirSync(directory)) {
      const node = /^node-(\d+)$/.exec(name)?.[1]
      if (node !== undefined && !survivors.includes(Number(node)))
        rmSync(join(directory, name), { recursive: true })
    }
    const node: number = (await this.#run('recover', '--inspect')).recommended
    const recovered = await this.#run('recover', '--node', `${node}`, '--yes-lose-unconfirmed-writes')
    await this.#cluster.up()
    return { node, named: recovered.incomplete_keyspaces.map(({ name }: { name: string }) => name) }
  }

  async restart(): Promise<void> {
    await this.#cluster.stop()
    await this.#cluster.up()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster.dispose()
    rmSync(this.#backups, { recursive: true })
  }

  async #run(...words: readonly string[]) {
    const { code, stdout, stderr } = await this.#cluster.run(...words, '--json')
    if (code !== 0) throw new Error(`dure ${words.join(' ')} exited with ${code}: ${stderr}${stdout}`)
    return JSON.parse(stdout)
  }
}

test('no operation loses an acknowledged write without naming its keyspace', {
  timeout: (SECONDS + 900) * 1_000,
}, async () => {
  const untilMs = performance.now() + SECONDS * 1_000
  do {
    const cluster = await TestCluster.create()
    await using operator = new CommandLineOperator(cluster)
    await cluster.up('--nodes', `${NODES}`)
    const run = new OperationsRun(operator, NODES)
    try {
      await run.prepare()
      for (const operation of OPERATIONS) await run.perform(operation)
    } catch (error) {
      // A summary of failures shows the message alone.
      throw new Error(`${(error as Error).message}, after: ${run.steps.join('; ')}`, { cause: error })
    }
    console.log(run.steps.join('\n'))
    expect(new Set(run.verified.map(({ operation }) => operation))).toEqual(new Set(OPERATIONS))
  } while (performance.now() < untilMs)
})
