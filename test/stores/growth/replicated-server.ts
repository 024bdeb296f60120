import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import { type TestPostgres, testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import { ask } from '../../support/servers/ask.ts'

export const SLOW = { timeout: 120_000, interval: 250 }
export const LIVE = 'shop'
export const RESTORED = 'restored'

const run = promisify(execFile)

/** A primary with an asynchronous standby. */
export class ReplicatedServer {
  readonly #nodes: TestPostgres
  #primary = '1'
  #standby = '2'
  #dump: Buffer | undefined

  private constructor(nodes: TestPostgres) {
    this.#nodes = nodes
  }

  static async start(): Promise<ReplicatedServer> {
    const nodes = await testPostgres({ replicas: 1 })
    for (const url of nodes.urls) {
      for (const setting of ['fsync', 'jit']) await ask(url, `alter system set ${setting} = off`)
      await ask(url, 'select pg_reload_conf()')
    }
    return new ReplicatedServer(nodes)
  }

  /** The URL lists both hosts. */
  urlOf(database: string): string {
    const urls = this.#nodes.urls.map((url) => new URL(url))
    return `postgres://app:${urls[0]!.password}@${urls.map(({ host }) => host).join()}/${database}`
  }

  ask(text: string, database = LIVE) {
    return ask(this.#urlOn(this.#primary, database), text)
  }

  /** Provides an empty database, whatever an earlier sequence has left. */
  async reset(): Promise<void> {
    await this.#nodes.cutOff([])
    await this.restart()
    await this.#drop(LIVE)
    await this.#drop(RESTORED)
    await this.ask(`create database ${LIVE}`, 'postgres')
  }

  async kill(): Promise<void> {
    for (const node of this.#nodes.nodes) await this.#nodes.kill(node)
  }

  async restart(): Promise<void> {
    for (const node of [this.#primary, this.#standby]) await this.#nodes.start(node)
  }

  /** To its clients, this is a network partition. */
  async refuseConnections(): Promise<void> {
    await this.ask(`alter database ${LIVE} allow_connections false`, 'postgres')
    const terminate = `select pg_terminate_backend(pid) from pg_stat_activity where datname = '${LIVE}'`
    await expect.poll(() => this.ask(terminate, 'postgres'), SLOW).toEqual([])
  }

  async acceptConnections(): Promise<void> {
    await this.ask(`alter database ${LIVE} allow_connections true`, 'postgres')
  }

  /** The standby gets all commits so far, and none after this returns. */
  async cutOffStandby(): Promise<void> {
    const [flushed] = await this.ask('select pg_current_wal_flush_lsn() as position')
    const askStandby = (text: string) => this.#nodes.query(this.#standby, text)
    await expect
      .poll(() => askStandby(`select where pg_last_wal_receive_lsn() >= '${flushed!.position}'`), SLOW)
      .toHaveLength(1)
    await this.#nodes.cutOff([this.#standby])
    await expect.poll(() => askStandby('select from pg_stat_wal_receiver'), SLOW).toEqual([])
  }

  async failOver(): Promise<void> {
    await this.#nodes.kill(this.#primary)
    await this.#nodes.promote(this.#standby)
    ;[this.#primary, this.#standby] = [this.#standby, this.#primary]
    await this.#nodes.cutOff([])
    await this.#nodes.rebuild(this.#standby)
  }

  async dump(database: string): Promise<void> {
    const args = ['--format=custom', this.#urlOn(this.#primary, database)]
    this.#dump = (await run('pg_dump', args, { encoding: 'buffer', maxBuffer: Infinity })).stdout
  }

  /** Drops the application's database, and restores the latest dump as `RESTORED`. */
  async loseAndRestore(): Promise<void> {
    await this.#drop(LIVE)
    await this.ask(`create database ${RESTORED}`, 'postgres')
    const restoring = run('pg_restore', [`--dbname=${this.#urlOn(this.#primary, RESTORED)}`])
    restoring.child.stdin!.end(this.#dump)
    await restoring
  }

  async renameRestored(): Promise<void> {
    await this.ask(`alter database ${RESTORED} rename to ${LIVE}`, 'postgres')
  }

  close(): Promise<void> {
    return this.#nodes.close()
  }

  async #drop(database: string): Promise<void> {
    await this.ask(`drop database if exists ${database} with (force)`, 'postgres')
  }

  #urlOn(node: string, database: string): string {
    return this.#nodes.urls[this.#nodes.nodes.indexOf(node)]!.replace(/postgres$/, database)
  }
}

export type Servers = Readonly<Record<string, ReplicatedServer>>
