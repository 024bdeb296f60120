import { utf8 } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import {
  type KeyspaceSettings,
  settingsKey,
  UPDATE_ADVICE,
} from '../../../../ports/cluster/keyspace-settings.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import { parseChanges } from '../../../../protocols/quorum/merging.ts'
import { membersOf } from '../../../../protocols/raft/confchange/changer.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { Log } from '../../../storage/log/log.ts'
import type {
  ErrorResponse,
  GetEachRequest,
  KeyspaceRequest,
  ReplicaRequest,
  Request,
  Response,
} from '../../../wire/envelope/envelope.ts'
import type { Group } from '../../group/group.ts'
import type { RecoveredQuorumReplicas } from '../../group/startup/recover.ts'
import type { DiskGuard } from '../../options/disk-guard.ts'
import type { StorageOptions } from '../../options/node-options.ts'
import type { RebuildThrottle } from '../../options/rebuild-throttle.ts'
import type { OpenRequest, OpenRequests, Reply } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'
import type { Keyspaces } from '../../state-machine/catalog/keyspaces.ts'
import { AntiEntropy } from './anti-entropy.ts'
import { ClusterClock } from './cluster-clock.ts'
import { Coordinator, type LocalReader } from './coordinator.ts'
import { CrdtUpdater } from './crdt-updater.ts'
import { ExpirySweeper } from './expiry-sweeper.ts'
import { Gossip, type MemberLiveness } from './gossip.ts'
import { Handoffs } from './handoffs.ts'
import { Inspection } from './inspection.ts'
import { estimateHealth, type LeaderlessHealth } from './keyspace-rings.ts'
import { MissedWrites } from './missed-writes.ts'
import { Peers } from './peers.ts'
import { PreferenceLists } from './preference-lists.ts'
import { RangeScanner } from './range-scanner.ts'
import { type RepairProgress, RepairScheduler } from './repair-scheduler.ts'
import { absentReplicaRow, headRow } from './replica-codec.ts'
import { epochOf } from './replica-request.ts'
import { ReplicaTable } from './replica-table.ts'
import { refuseRead, unsupported, writeOf } from './request-validation.ts'
import { RingTransition, type TransitionProgress } from './ring-transition.ts'
import { RoundPlans } from './round-plans.ts'
import { Rounds } from './rounds.ts'
import { scanReplica } from './scan-replica.ts'
import { TombstoneCollector } from './tombstone-collector.ts'

const SETTINGS_READ_MS_MAX = 1_000

/** Statistics of leaderless replication, for metrics. */
export interface LeaderlessStatistics {
  /**
   * Whether replicas are being moved: the membership has changed, and some members may still lack their share of the
   * keys.
   */
  readonly isMoving: boolean
  /** The liveness of the other members according to gossip. */
  readonly members: readonly MemberLiveness[]
  readonly keyspaces: readonly {
    readonly name: string
    readonly keys: number
    readonly bytes: number
    readonly repaired: number
  }[]
}

interface LeaderlessDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  /** The system group, which holds the membership. */
  readonly system: Pick<Group, 'raft' | 'table' | 'flush'>
  /** Sends a request to the system group. */
  readonly request: (request: Request, timeoutMs: number, reply: Reply) => void
  readonly keyspaces: Keyspaces
  readonly log: Log
  readonly storage: StorageOptions
  readonly throttle: RebuildThrottle
  readonly diskGuard: DiskGuard
  readonly router: Router
  readonly open: OpenRequests
  readonly wake: () => void
}

/**
 * Serves the leaderless keyspaces. This node coordinates its clients' requests, and acts as a replica for other
 * coordinators.
 */
export class Leaderless {
  readonly missedWrites: MissedWrites
  readonly #dependencies: LeaderlessDependencies
  readonly #replicaTable: ReplicaTable
  readonly #peers: Peers
  readonly #preferenceLists: PreferenceLists
  readonly #clock: ClusterClock
  readonly #coordinator: Coordinator
  readonly #rangeScanner: RangeScanner
  readonly #antiEntropy: AntiEntropy
  readonly #handoffs: Handoffs
  readonly #repairs: RepairScheduler
  readonly #inspection: Inspection
  readonly #moves: RingTransition
  readonly #gossip: Gossip
  readonly #tombstoneCollector: TombstoneCollector
  readonly #expirySweeper: ExpirySweeper
  readonly #changes: CrdtUpdater

  constructor(dependencies: LeaderlessDependencies, recovered: RecoveredQuorumReplicas) {
    this.#dependencies = dependencies
    const { runtime, self, keyspaces, storage } = dependencies
    const { raft } = dependencies.system
    const members = (): readonly NodeId[] => raft.membership.voters
    const allMembers = (): readonly NodeId[] => membersOf(raft.membership)
    const onExpiring = (): void => this.#expirySweeper.schedule()
    this.#replicaTable = new ReplicaTable({ ...dependencies, onExpiring }, recovered)
    this.#peers = new Peers(dependencies, () => this.#repairs.soon())
    this.#preferenceLists = new PreferenceLists({ runtime, keyspaces, raft })
    this.#clock = new ClusterClock({ clock: runtime.clock, self, members, peers: this.#peers })
    const [replicaTable, peers, preferenceLists, clock] = [
      this.#replicaTable,
      this.#peers,
      this.#preferenceLists,
      this.#clock,
    ]
    const isFenced = (epoch: number): boolean => this.#moves.isFenced(epoch)
    const rounds = new Rounds({ runtime, self, replicaTable, peers, isFenced })
    const plans = new RoundPlans({ self, peers, preferenceLists, keyspaces })
    const changes = new CrdtUpdater({ random: runtime.random, self, replicaTable, clock })
    this.#changes = changes
    this.#coordinator = new Coordinator({
      ...dependencies,
      replicaTable,
      peers,
      preferenceLists,
      clock,
      plans,
      rounds,
      changes,
    })
    this.#rangeScanner = new RangeScanner({ self, replicaTable, peers, preferenceLists, clock })
    this.#expirySweeper = new ExpirySweeper({ runtime, replicaTable, clock })
    const antiEntropy = new AntiEntropy({ ...dependencies, replicaTable, peers, preferenceLists })
    this.#antiEntropy = antiEntropy
    const intervalMs = storage.compareIntervalMs
    const { forgetAfterMs } = storage
    this.#tombstoneCollector = new TombstoneCollector({
      runtime,
      self,
      allMembers,
      keyspaces,
      replicaTable,
      preferenceLists,
      peers,
      clock,
      forgetAfterMs,
    })
    const forgot = (): void => changes.forgot()
    this.#handoffs = new Handoffs({
      runtime,
      self,
      replicaTable,
      preferenceLists,
      peers,
      antiEntropy,
      forgot,
    })
    this.missedWrites = new MissedWrites({
      runtime,
      self,
      keyspaces,
      preferenceLists,
      peers,
      handoffs: this.#handoffs,
      repairSoon: () => {
        if (!this.#repairs.isRunning) this.#repairs.soon()
      },
    })
    this.#repairs = new RepairScheduler({
      runtime,
      self,
      intervalMs,
      keyspaces,
      allMembers,
      preferenceLists,
      peers,
      antiEntropy,
      handoffs: this.#handoffs,
      missedWrites: this.missedWrites,
      compared: () => this.#tombstoneCollector.run(),
    })
    this.#gossip = new Gossip({ runtime, self, allMembers, keyspaces, peers })
    this.#moves = new RingTransition({
      ...dependencies,
      allMembers,
      replicaTable,
      preferenceLists,
      peers,
      repairs: this.#repairs,
    })
    keyspaces.onChange = () => {
      if (keyspaces.all.size === 0 && keyspaces.stableMembers === undefined) return
      this.#moves.soon()
      this.#gossip.start()
      // Once rebalancing is over, schedule a repair, which hands off the keys that this node no longer owns.
      if (!preferenceLists.isMoving) this.#repairs.soon()
    }
    this.#inspection = new Inspection({
      ...dependencies,
      replicaTable,
      peers,
      preferenceLists,
      repairs: this.#repairs,
    })
  }

  /**
   * Serves a request for a leaderless keyspace, and returns false for any other. `isForwarded` means that another node
   * sent it.
   */
  serve(request: Request, isForwarded: boolean, open: OpenRequest): boolean {
    if (request.kind === 'replica') {
      this.#serveReplicaRequest(request, (response) => this.#dependencies.open.finish(open, response))
      return true
    }
    if (this.#dependencies.keyspaces.all.size === 0) return false
    try {
      const work = this.#workFor(request, isForwarded, open)
      if (work === undefined) return false
      if (this.#preferenceLists.isReady) work()
      else
        this.#preferenceLists.whenReady(
          () => this.#dependencies.open.isOpen(open) && this.serve(request, isForwarded, open),
        )
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      this.#finish(open, errorResponse(error.code, error.message, { retryable: error.retryable }))
    }
    return true
  }

  /**
   * Refuses a request about a keyspace that this node does not know. The keyspace may be so new that this node has not
   * applied its creation yet, so a strong read of its settings decides whether the error is retryable.
   */
  refuseName(request: KeyspaceRequest, open: OpenRequest): void {
    const { self } = this.#dependencies
    const read: Request = { kind: 'get', key: settingsKey(request.name), consistency: 'strong' }
    this.#dependencies.request(read, SETTINGS_READ_MS_MAX, (response) => {
      if (response.status === 'value' && response.value === undefined)
        return this.#refuseOrdinary(request, open)
      const problem =
        response.status === 'error'
          ? `node ${self} does not know the keyspace ${request.name}, and cannot read its settings (${response.message})`
          : `node ${self} has not applied the creation of the keyspace ${request.name} yet`
      const retry = { retryable: true, retryAfterMs: 20 }
      this.#finish(open, errorResponse('unavailable', `${problem}: retry, or ask another node`, retry))
    })
  }

  #refuseOrdinary({ name, action }: KeyspaceRequest, open: OpenRequest): void {
    const { all, maps, primaries } = this.#dependencies.keyspaces
    const created = [...all.keys(), ...maps.keys(), ...primaries.settings.keys()].join(', ') || 'none'
    const advice =
      action === 'update'
        ? UPDATE_ADVICE
        : `${action} is for keyspaces made by dure keyspace create (here: ${created})`
    this.#finish(
      open,
      errorResponse('invalid', `${name} is an ordinary keyspace, which every node stores in full: ${advice}`),
    )
  }

  #poll(request: KeyspaceRequest, settings: KeyspaceSettings, isForwarded: boolean, open: OpenRequest): void {
    const { name, key } = request
    if (request.action !== 'update') {
      return this.#inspection.serve(request, settings, isForwarded, (response) =>
        this.#finish(open, response),
      )
    }
    const stored = utf8(`${name}\0${key}`)
    if (settings.type === undefined) throw unsupported(stored, settings, 'an update', UPDATE_ADVICE)
    const changes = parseChanges(request.changes)
    this.#coordinator.change(stored, settings, changes, { request, isForwarded, open })
  }

  /** The fast path for reads of a leaderless keyspace that need only one replica; undefined for any others. */
  localReader(request: GetEachRequest): LocalReader | undefined {
    const settings = request.keys[0] && this.#dependencies.keyspaces.of(request.keys[0])
    return settings && this.#coordinator.localReader(request, settings)
  }

  /** The size of the key's value in this node's replica, which may be stale. */
  localBytes(key: Uint8Array): number | undefined {
    return this.#replicaTable.get(key)?.value?.length
  }

  get ringName(): string {
    return this.#preferenceLists.names
  }

  isFilling(node: NodeId): boolean {
    return this.#preferenceLists.isFilling(node)
  }

  get isMoving(): boolean {
    return this.#dependencies.keyspaces.all.size > 0 && this.#preferenceLists.isMoving
  }

  /** Undefined unless replicas are moving. */
  get rebuildProgress(): TransitionProgress | undefined {
    return this.isMoving ? this.#moves.progress : undefined
  }

  /** The health of a leaderless keyspace. It is an estimate while rings are computed, to keep the event loop free. */
  healthOf(name: string, isLive: (node: NodeId) => boolean): LeaderlessHealth {
    const { all, memberHealth, stableMembers } = this.#dependencies.keyspaces
    const lists = this.#preferenceLists
    const settings = all.get(name)!
    if (lists.names !== '' && lists.isReady)
      return lists.ringsOf(name, settings).health(isLive, memberHealth.zones)
    lists.whenReady(() => {})
    return estimateHealth(stableMembers?.ring ?? lists.names, settings, isLive, memberHealth.zones)
  }

  get statistics(): LeaderlessStatistics {
    const names = [...this.#dependencies.keyspaces.all.keys()]
    return {
      isMoving: this.isMoving,
      members: this.#gossip.members,
      keyspaces: names.map((name) => ({
        name,
        ...this.#replicaTable.sumsOf(name).size,
        repaired: this.#repairs.repairedIn(name),
      })),
    }
  }

  /** This node's background work in a keyspace. `hints` are the rows that it holds for other nodes. */
  backlogOf(name: string): { readonly hints: number; readonly progress: RepairProgress | undefined } {
    const { copies } = this.#dependencies.keyspaces.all.get(name)!
    return { hints: this.#handoffs.countIn({ name, copies }), progress: this.#repairs.progressIn(name) }
  }

  /** The error response for a watch that starts at key `from`; undefined if the watch is allowed. */
  refusesWatch(from: Uint8Array): ErrorResponse | undefined {
    const { keyspaces } = this.#dependencies
    const settings = keyspaces.of(from)
    if (settings === undefined) return undefined
    return errorResponse('unsupported', unsupported(from, settings, 'a watch').message)
  }

  /** Deletes one batch of this node's rows of a keyspace that is being removed, and reports whether there were any. */
  dropReplicas(keyspace: string, done: (hadRows: boolean) => void): void {
    this.#changes.forgot()
    this.#replicaTable.dropSome(keyspace, done)
  }

  flush(done: () => void): void {
    this.#replicaTable.flush(done)
  }

  close(): void {
    this.#replicaTable.close()
    this.#peers.close()
    this.#antiEntropy.close()
    this.#repairs.close()
    this.#moves.close()
    this.#gossip.close()
    this.#preferenceLists.close()
    this.#tombstoneCollector.close()
    this.#expirySweeper.close()
  }

  /**
   * Returns a function that executes a request for a leaderless keyspace, or undefined if the request is for another
   * kind of keyspace. Throws if leaderless keyspaces do not support the request.
   */
  #workFor(request: Request, isForwarded: boolean, open: OpenRequest): (() => void) | undefined {
    const { keyspaces } = this.#dependencies
    switch (request.kind) {
      case 'get': {
        const settings = keyspaces.of(request.key)
        if (settings === undefined) return undefined
        refuseRead(request, settings)
        return () => this.#coordinator.get(request, settings, open)
      }
      case 'get-many': {
        const asked = request.keys.find((key) => keyspaces.of(key) !== undefined)
        if (asked === undefined) return undefined
        throw unsupported(asked, keyspaces.of(asked)!, 'an atomic read of several keys')
      }
      case 'command': {
        const write = writeOf(request, keyspaces)
        if (write === undefined) return undefined
        const asked = { request, isForwarded, open }
        return () =>
          'puts' in write ? this.#coordinator.writeEach(write, asked) : this.#coordinator.write(write, asked)
      }
      case 'range': {
        const settings = keyspaces.of(request.from)
        if (settings === undefined) return undefined
        if (request.consistency === 'strong') {
          throw unsupported(
            request.from,
            settings,
            'a strong, causal or session read of a range',
            'list without consistency, session and read, or with consistency eventual',
          )
        }
        return () => this.#rangeScanner.run(request, settings, (response) => this.#finish(open, response))
      }
      case 'keyspace': {
        const settings = keyspaces.all.get(request.name)
        return settings && (() => this.#poll(request, settings, isForwarded, open))
      }
      default:
        return undefined
    }
  }

  /** Serves a request from another node's coordinator. */
  #serveReplicaRequest(request: ReplicaRequest, reply: (response: Response) => void): void {
    const replicaTable = this.#replicaTable
    const held = () => request.rows.map(({ key }) => replicaTable.rowOf(key) ?? absentReplicaRow(key))
    const rows = (found: ReturnType<typeof held>, next?: Uint8Array): void =>
      reply({ status: 'rows', rows: found, next, snapshot: 0 })
    // The code `unavailable` would make the coordinator conclude that this node is down.
    if (this.#moves.isFenced(epochOf(request)))
      return reply(errorResponse('unsupported', 'the coordinator uses an outdated ring: retry'))
    switch (request.action) {
      case 'read':
        return rows(held())
      case 'write':
        if (this.#preferenceLists.isRetired(this.#dependencies.self)) {
          return reply(
            errorResponse('unsupported', `node ${this.#dependencies.self} is drained and stores no replicas`),
          )
        }
        for (const { version } of request.rows) this.#clock.sees(version)
        return replicaTable.write(request.rows, (others) => {
          if (others.length === 1) return rows(others)
          // Only a read repair needs a value, and many values could exceed the size of a message.
          replicaTable.whenRoomy(() =>
            rows(others.map((row) => (row.value.length === 0 ? row : headRow(row)))),
          )
        })
      case 'forget':
        return replicaTable.drop(request.rows, () => rows([]))
      case 'scan': {
        const page = scanReplica(replicaTable, request)
        return rows(page.rows, page.next)
      }
      case 'sums':
      case 'exchange':
        return this.#preferenceLists.whenReady(() => rows(this.#antiEntropy.respond(request)))
      case 'gossip':
        this.#gossip.receive(request.rows)
        return rows([])
      case 'standing':
        return rows([this.#moves.row])
      case 'time': {
        const version = versionFromNumber(Math.max(0, Math.floor(this.#dependencies.runtime.clock.wallMs())))
        return rows([{ ...absentReplicaRow(new Uint8Array(0)), version }])
      }
    }
  }

  #finish(open: OpenRequest, response: Response): void {
    this.#dependencies.open.finish(open, response)
    this.#dependencies.wake()
  }
}
