import { setTimeout as sleep } from 'node:timers/promises'
import { serverNameOf } from '../../../drivers/postgres/postgres-url.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { counted } from '../../../foundation/text/counted.ts'
import type { Host } from './host.ts'
import type { StoreSession } from './store-session.ts'

const POLL_MS = 200
const ASK_MS = 2_000
/** The wait ends when no lagging standby has advanced for this long, and at the latest after `WAIT_MS_MAX`. */
const STALL_MS = 10_000
const WAIT_MS_MAX = 120_000

/** A slot shows its position to every role, and also stands for a standby that is disconnected. */
const FOLLOWERS_SQL = `select coalesce('of the slot ' || slot_name, nullif(application_name, ''), pid::text) as name,
    (coalesce(flush_lsn, restart_lsn) - '0/0')::text as position, state is null and slot_name is null as is_hidden
  from pg_stat_replication full join (select * from pg_replication_slots where restart_lsn is not null) as slot on active_pid = pid
  where slot_type is distinct from 'logical' and application_name is distinct from 'pg_basebackup'`

const RECEIVED_SQL = `select (greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0')::text as position
  where pg_is_in_recovery()`

/** Why a failover of a server might lose what it has committed. */
export interface Risk {
  readonly reason: string
  /** False if this role merely cannot rule it out. */
  readonly isObserved: boolean
}

/** The standbys of one server: those that its primary knows, and the further hosts of its URL. */
export class Standbys {
  readonly #primary: StoreSession
  readonly #listed: readonly Host[]
  /** A standby that disconnects during the wait must not be forgotten. */
  #followersMax = 0

  constructor(primary: StoreSession, hosts: readonly Host[]) {
    this.#primary = primary
    this.#listed = hosts.filter((host) => host !== primary.host)
  }

  async #count(): Promise<number> {
    await this.#readFollowers()
    return Math.max(this.#followersMax, this.#listed.length)
  }

  /** Waits until all of them have flushed what the primary has committed so far. Returns undefined if they have. */
  async catchUp(): Promise<Risk | undefined> {
    if ((await this.#count()) === 0) return undefined
    const [row] = await this.#primary.query(`select (pg_current_wal_flush_lsn() - '0/0')::text as position`)
    const wanted = BigInt(row!.position as string)
    const endMs = performance.now() + WAIT_MS_MAX
    for (let last = { reason: '', sinceMs: 0 }; ; await sleep(POLL_MS)) {
      const risk = await this.#riskOf(wanted)
      if (!risk?.isObserved) return risk
      // The reason has each standby's lag, so it changes while one of them advances.
      if (risk.reason !== last.reason) last = { reason: risk.reason, sinceMs: performance.now() }
      if (performance.now() > Math.min(last.sinceMs + STALL_MS, endMs)) return risk
    }
  }

  async #riskOf(wanted: bigint): Promise<Risk | undefined> {
    const { server } = this.#primary.host
    const lagOf = (name: unknown, position: unknown): string[] => {
      if (typeof position !== 'string') return [`the standby ${name} does not follow ${server}`]
      const lagBytes = Number(wanted - BigInt(position))
      return lagBytes > 0 ? [`the standby ${name} is ${counted(lagBytes, 'byte')} behind ${server}`] : []
    }
    const followers = await this.#readFollowers()
    const lags = followers.flatMap(({ name, position, is_hidden }) =>
      is_hidden ? [] : lagOf(name, position),
    )
    for (const host of this.#listed) {
      const name = serverNameOf(host.url)
      try {
        const [received] = await host.runner(ASK_MS)(RECEIVED_SQL)
        lags.push(...lagOf(name, received?.position))
      } catch (error) {
        lags.push(`the standby ${name} of ${server} does not respond (${messageOf(error)})`)
      }
    }
    if (followers.length < this.#followersMax) lags.push(`a standby of ${server} has disconnected`)
    if (lags.length > 0) return { reason: lags.join(', and '), isObserved: true }
    if (followers.length <= this.#listed.length || !followers.some(({ is_hidden }) => is_hidden))
      return undefined
    return {
      reason: `this role cannot see how far the standbys of ${server} are (grant it pg_read_all_stats, or list them in the URL)`,
      isObserved: false,
    }
  }

  async #readFollowers() {
    const followers = await this.#primary.query(FOLLOWERS_SQL)
    this.#followersMax = Math.max(this.#followersMax, followers.length)
    return followers
  }
}
