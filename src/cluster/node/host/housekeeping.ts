import type { GroupId, LogIndex, NodeId } from '../../../foundation/ids.ts'
import { membersOf } from '../../../protocols/raft/confchange/changer.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Table } from '../../storage/table/table.ts'
import { decodeCommand } from '../../wire/command/codec.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'
import type { Router } from '../dispatcher/router.ts'
import {
  type ChecksumReport,
  type ChecksumVerdict,
  ChecksumVerdicts,
} from '../group/consistency-check/checksum-verdicts.ts'
import { ConsistencyChecker } from '../group/consistency-check/consistency-checker.ts'
import { LeaderCommands, type LeaderDuty } from '../group/leader-commands.ts'
import type { OpenRequest, OpenRequests } from '../group/requests/open-requests.ts'
import { ProtocolUpgrade } from '../membership/upgrade/protocol-upgrade.ts'
import { requestVersions } from '../membership/upgrade/request-versions.ts'
import type { StateMachine } from '../state-machine/state-machine.ts'
import type { StorageOptions } from './node-options.ts'

export interface HousekeepingDependencies {
  readonly id: GroupId
  readonly raft: Raft
  readonly table: Table
  readonly stateMachine: StateMachine
  readonly runtime: Runtime
  readonly router: Router
  readonly open: OpenRequests
  readonly storage: StorageOptions
  /** What this node knows of the protocol. */
  readonly protocolVersion: number
  /** The protocol version of the first group. */
  readonly clusterVersion: () => number
  /** The cluster may use another protocol version from now on. */
  readonly protocolRaised: () => void
  /** Most voters have other rows than this node, found at that place of the log. */
  readonly replicaDiverged: (index: LogIndex) => void
  /** Asks for a call of `runIteration`. */
  readonly wake: () => void
}

/** For the first report of the next comparison, at which differences are told that nobody decided. */
const NEXT_REPORT_MS_MAX = 30_000

/** What a group does by itself, whoever its clients are: raises its protocol version and compares its copies. */
export class Housekeeping implements LeaderDuty {
  readonly #dependencies: HousekeepingDependencies
  readonly #commands: LeaderCommands
  readonly #raise: ProtocolUpgrade
  readonly #verdicts: ChecksumVerdicts
  readonly comparison: ConsistencyChecker

  /** `ask` serves a request here or on the leader. */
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
      inUse: () => stateMachine.protocolVersion,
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

  /** One of a leader's own commands was applied, on whatever node. */
  applied({ data, index }: Entry): void {
    const command = decodeCommand(data)
    if (command.kind === 'raise-protocol') this.#dependencies.protocolRaised()
    if (command.kind === 'compare-copies') this.comparison.compare(command, index)
  }

  /** We lead, and a member tells what it found. */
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
