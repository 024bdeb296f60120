import type { GroupId, LogIndex, NodeId } from '../../../foundation/ids.ts'
import { membersOf } from '../../../protocols/raft/confchange/changer.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Table } from '../../storage/table/table.ts'
import { decodeCommand } from '../../wire/command/codec.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'
import type { StorageOptions } from '../options/node-options.ts'
import type { OpenRequest, OpenRequests } from '../routing/open-requests.ts'
import type { Router } from '../routing/router.ts'
import type { StateMachine } from '../state-machine/state-machine.ts'
import {
  type ChecksumReport,
  type ChecksumVerdict,
  ChecksumVerdicts,
} from './consistency-check/checksum-verdicts.ts'
import { ConsistencyChecker } from './consistency-check/consistency-checker.ts'
import { isFoundingDue } from './format/founding.ts'
import { LeaderCommands, type LeaderDuty } from './leader-commands.ts'
import { ProtocolUpgrade } from './members/protocol-upgrade.ts'
import { requestVersions } from './members/request-versions.ts'

export interface HousekeepingDependencies {
  readonly id: GroupId
  readonly raft: Raft
  readonly table: Table
  readonly stateMachine: StateMachine
  readonly runtime: Runtime
  readonly router: Router
  readonly open: OpenRequests
  readonly storage: StorageOptions
  /** The highest protocol version that this node supports. */
  readonly protocolVersion: number
  /** The cluster's protocol version, as recorded in the system group. */
  readonly clusterVersion: () => number
  /** Called when the cluster's protocol version is raised. */
  readonly protocolRaised: () => void
  /** Called when this node's rows differ from those of most voters at that log index. */
  readonly replicaDiverged: (index: LogIndex) => void
  /** Requests a call of `runIteration`. */
  readonly wake: () => void
}

/**
 * A node waits for the leader's verdict on its replica checksum for one comparison interval plus this margin. The wait
 * must exceed the interval, because if no checksum has a majority, the leader may respond only when the next comparison
 * starts.
 */
const NEXT_REPORT_MS_MAX = 30_000

/** A group's background duties: raising its protocol version, and checking its replicas for consistency. */
export class Housekeeping implements LeaderDuty {
  readonly #dependencies: HousekeepingDependencies
  readonly #commands: LeaderCommands
  readonly #raise: ProtocolUpgrade
  readonly #verdicts: ChecksumVerdicts
  readonly comparison: ConsistencyChecker

  /** `ask` serves a request locally or forwards it to the leader. */
  constructor(
    dependencies: HousekeepingDependencies,
    ask: (request: Request, timeoutMs: number, reply: (response: Response) => void) => void,
  ) {
    this.#dependencies = dependencies
    const { raft, stateMachine, runtime, protocolVersion } = dependencies
    const members = (): readonly NodeId[] => membersOf(raft.membership)
    this.#commands = new LeaderCommands(() => stateMachine.protocolVersion, dependencies.wake)
    this.#raise = new ProtocolUpgrade({
      runtime,
      self: raft.id,
      members,
      inUse: () => (isFoundingDue(dependencies) ? protocolVersion : stateMachine.protocolVersion),
      agreed: stateMachine.ownedRange.isPartition && dependencies.clusterVersion,
      known: protocolVersion,
      ask: (member, reply) => requestVersions(dependencies, member, (versions) => reply(versions?.protocol)),
      propose: (version) => this.#commands.enqueue({ kind: 'raise-protocol', logTimeMs: 0, version }),
    })
    const reportMsMax = dependencies.storage.compareIntervalMs + NEXT_REPORT_MS_MAX
    this.#verdicts = new ChecksumVerdicts(() => raft.membership.voters)
    this.comparison = new ConsistencyChecker({
      runtime,
      self: raft.id,
      table: dependencies.table,
      intervalMs: dependencies.storage.compareIntervalMs,
      isPossible: () => members().length > 1 && this.#commands.isKnown('compare-copies'),
      propose: (command) => this.#commands.enqueue(command),
      report: (report, judged) =>
        ask({ kind: 'checksum-report', ...report }, reportMsMax, (response) => {
          if (response.status === 'json') judged((JSON.parse(response.json) as VerdictResponse).verdict)
        }),
      isDifferent: dependencies.replicaDiverged,
    })
  }

  start(): void {
    this.#raise.start()
    this.comparison.start()
  }

  stop(): void {
    this.#raise.stop()
    this.comparison.stop()
  }

  get hasPending(): boolean {
    return this.#commands.hasPending
  }

  takePending(logTimeMs: number): readonly Uint8Array[] {
    return this.#commands.take(logTimeMs)
  }

  /** Called on every node when a command that the leader proposed for housekeeping is applied. */
  applied({ data, index }: Entry): void {
    const command = decodeCommand(data)
    if (command.kind === 'raise-protocol' || command.kind === 'found-cluster')
      this.#dependencies.protocolRaised()
    if (command.kind === 'compare-copies') this.comparison.compare(command, index)
  }

  /** On the leader: handles a member's checksum report. */
  reportChecksum(report: ChecksumReport, request: OpenRequest): void {
    this.#verdicts.report(report, (verdict) => {
      const judged: VerdictResponse = { verdict }
      this.#dependencies.open.finish(request, { status: 'json', json: JSON.stringify(judged) })
    })
  }

  close(): void {
    this.stop()
    this.comparison.close()
  }
}

interface VerdictResponse {
  readonly verdict: ChecksumVerdict
}
