import { unreachable } from '../../../../foundation/assert.ts'
import { NODE_ID_MAX, type NodeId } from '../../../../foundation/ids.ts'
import { DURE_VERSION } from '../../../../foundation/version.ts'
import type { Membership, MembershipChange, MembershipStep } from '../../../../protocols/raft/membership.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { MemberRequest, Response } from '../../../wire/envelope/envelope.ts'
import { STILL_CATCHING_UP } from '../../../wire/peer-errors.ts'
import { encodeAddresses, type MemberRecord } from '../../state-machine/catalog/members.ts'
import type { Versions } from './request-versions.ts'

/** A leader's view when it is asked to change the membership. No other change is in progress. */
export interface LeaderView {
  readonly self: NodeId
  readonly membership: Membership
  readonly records: readonly MemberRecord[]
  /** The protocol version in use. */
  readonly protocolVersion: number
  /** The Dure release and protocol version of the node to be promoted; undefined if it did not respond. */
  readonly versions: Versions | undefined
  /** Whether the node is connected and has responded within an election timeout. True for this node. */
  isReachable(node: NodeId): boolean
  /** False for a node that is unreachable only because it is briefly slow. */
  isDown(node: NodeId): boolean
  /** Whether leaderless keyspaces are being redistributed among the members. */
  readonly areReplicasMoving: boolean
  /** How many entries the node lags behind the leader's log, and whether it is close enough to become a voter. */
  lagOf(node: NodeId): { readonly entries: number; readonly isCaughtUp: boolean }
  matchOf(node: NodeId): number
  /** Whether the node is known to lag too far to lead soon. */
  isFarBehind(node: NodeId): boolean
  /** The last term in which this node saw `node` lead the cluster, or 0 if it never did. */
  lastTermLedBy(node: NodeId): number
}

export type Decision =
  | { readonly kind: 'respond'; readonly response: Response }
  | { readonly kind: 'propose'; readonly change: MembershipChange }
  /** The node to be removed is this leader. It transfers leadership first, and the caller retries at the new leader. */
  | { readonly kind: 'hand-over'; readonly to: NodeId; readonly response: Response }

/**
 * Decides how a leader handles a membership request. Pure. Each change is a single step, so old and new majorities
 * overlap (dissertation, 4.1). Requests are idempotent: one that is already satisfied gets `done`.
 *
 * | request | refused when |
 * | --- | --- |
 * | add | the ID was ever removed; it is a member at another address; the address is another member's, or 0.0.0.0 |
 * | admit | it is not a member; it has had another directory |
 * | promote | it is not a learner; it does not support the protocol version in use; it has not caught up; too few voters would be reachable |
 * | remove | no member has that ID; it is the last voter; too few of the remaining voters are reachable; replicas are still moving, and it may hold the only ones |
 */
export function decideMembership(request: MemberRequest, view: LeaderView): Decision {
  const { node, change } = request
  if (node < 1 || node > NODE_ID_MAX)
    return refuse(`asked to ${change} node ${node}: node ids are whole numbers from 1 to ${NODE_ID_MAX}`)
  switch (change) {
    case 'add':
      return add(request, view)
    case 'admit':
      return admit(request, view)
    case 'announce':
      return announce(request, view)
    case 'promote':
      return promote(request, view)
    case 'remove':
      return remove(request, view)
    default:
      return unreachable(change)
  }
}

function add(request: MemberRequest, view: LeaderView): Decision {
  const { node, peerAddress } = request
  const record = recordOf(view, node)
  if (record?.removedAt !== undefined) return refuse(wasRemoved(record, view))
  if (!isAddress(peerAddress)) {
    return refuse(
      `asked to add node ${node} at ${JSON.stringify(peerAddress)}: give the address of its peer port, host:port`,
    )
  }
  if (isEverywhere(peerAddress)) {
    return refuse(
      `asked to add node ${node} at ${peerAddress}, which is a wildcard address: give the address at which the other nodes reach it`,
    )
  }
  if (roleOf(view, node) !== undefined) {
    if (record === undefined || record.peer === '' || record.peer === peerAddress) return done
    return refuse(
      `asked to add node ${node} at ${peerAddress}, but it is a member at ${record.peer}: choose another id, or remove that node first`,
    )
  }
  const holder = view.records.find(({ peer, removedAt }) => removedAt === undefined && peer === peerAddress)
  if (holder !== undefined) {
    return refuse(
      `asked to add node ${node} at ${peerAddress}, which is the address of node ${holder.node}: give each node its own`,
    )
  }
  return propose({ ...request, directoryId: '' }, { kind: 'add-learner', node })
}

/** Records the data directory with which an added node first starts. */
function admit(request: MemberRequest, view: LeaderView): Decision {
  const { node, directoryId } = request
  const record = recordOf(view, node)
  const role = roleOf(view, node)
  if (role === undefined) return refuse(`asked to admit node ${node}, which is not a member`)
  if (record?.directoryId === directoryId) return done
  if (role !== 'learner' || record?.directoryId !== '') {
    const message = `asked to admit a new data directory of node ${node}, which has had another one`
    return { kind: 'respond', response: errorResponse('forgotten', message) }
  }
  return propose(
    { ...request, peerAddress: record.peer, httpAddress: record.http },
    { kind: 'add-learner', node },
  )
}

function announce(request: MemberRequest, view: LeaderView): Decision {
  const { node, peerAddress, httpAddress } = request
  const record = recordOf(view, node)
  const role = roleOf(view, node)
  if (role === undefined) {
    const message =
      record?.removedAt === undefined ? `node ${node} is not a member` : wasRemoved(record, view)
    return { kind: 'respond', response: errorResponse('removed', message) }
  }
  if (record?.peer === peerAddress && record.http === httpAddress) return done
  return propose(request, { kind: role === 'voter' ? 'add-voter' : 'add-learner', node })
}

function promote(request: MemberRequest, view: LeaderView): Decision {
  const { node, force } = request
  const record = recordOf(view, node)
  const role = roleOf(view, node)
  if (role === 'voter') return done
  if (record?.removedAt !== undefined) return refuse(wasRemoved(record, view))
  if (role === undefined) {
    return refuse(
      `asked to promote node ${node}, which is not a member (${membersIn(view)}): add it first, with dure member add ${node}`,
    )
  }
  const { entries, isCaughtUp } = view.lagOf(node)
  const { versions, protocolVersion } = view
  // Never promote a node that does not support the cluster's protocol version. A Dure 0.1.0 node accepts snapshots of
  // newer versions and then applies entries by its old rules, so its rows may be wrong.
  if (versions !== undefined && versions.protocol < protocolVersion) {
    return refuse(
      `asked to promote node ${node}, which runs Dure ${versions.dure} and supports protocol version ${versions.protocol}, while the cluster uses ${protocolVersion}: remove it, and add a node of Dure ${DURE_VERSION} under another id`,
    )
  }
  if (versions === undefined || !view.isReachable(node)) {
    return wait(
      `asked to promote node ${node}, which does not respond (it is ${entries} entries behind): start it, and ask again`,
    )
  }
  if (!isCaughtUp) {
    return wait(
      `asked to promote node ${node}, which is ${entries} ${STILL_CATCHING_UP}: wait until it has caught up, and ask again`,
    )
  }
  const problem = force ? undefined : quorumProblem([...view.membership.voters, node], view)
  if (problem !== undefined) return wait(`asked to promote node ${node}: ${problem}`)
  return propose(request, { kind: 'add-voter', node })
}

function remove(request: MemberRequest, view: LeaderView): Decision {
  const { node, force } = request
  const { voters } = view.membership
  const role = roleOf(view, node)
  if (role === undefined) {
    if (recordOf(view, node)?.removedAt !== undefined) return done
    return refuse(`asked to remove node ${node}, which is not a member: there are ${membersIn(view)}`)
  }
  if (role === 'learner') return propose(request, { kind: 'remove', node })
  const left = voters.filter((voter) => voter !== node)
  if (left.length === 0) {
    return refuse(
      `asked to remove node ${node}, the only voter: add another one and promote it first, or stop it to shut down the cluster`,
    )
  }
  if (view.areReplicasMoving && !force && view.isReachable(node)) {
    return wait(
      `asked to remove node ${node}, but replicas of leaderless keyspaces are still moving after the last membership change, and it may hold the only ones: retry in a few seconds`,
    )
  }
  const problem = force ? undefined : quorumProblem(left, view)
  if (problem !== undefined) {
    if (2 * left.filter(view.isDown).length < left.length)
      return wait(`asked to remove node ${node}, but other voters respond slowly: ask again in a moment`)
    return refuse(
      `asked to remove node ${node}: ${problem}, or ask with --force if they are gone permanently`,
    )
  }
  const behind = left.filter((voter) => isBehind(voter, view))
  const lagging = behind.find(view.isReachable)
  const prompt = left.filter((voter) => view.isReachable(voter) && !behind.includes(voter))
  if (!force && lagging !== undefined && 2 * prompt.length <= left.length) {
    return wait(
      `asked to remove node ${node}, but writes would then wait for node ${lagging}, which is ${view.lagOf(lagging).entries} ${STILL_CATCHING_UP}: wait until it has caught up, and ask again`,
    )
  }
  if (node !== view.self) return propose(request, { kind: 'remove', node })
  const [best] = left.filter(view.isReachable).toSorted((a, b) => compareSuccessors(a, b, view))
  if (best === undefined) {
    return refuse(
      `asked to remove node ${node}, which is the leader, and no other voter responds that could take over: start one first`,
    )
  }
  const message = `node ${node} is the leader, and transfers leadership to node ${best} before it is removed: ask again in a moment`
  return { kind: 'hand-over', to: best, response: retryLater(message, 100) }
}

/** A new leader does not know yet what its followers hold, which does not make them behind. */
const isBehind = (voter: NodeId, view: LeaderView): boolean =>
  voter !== view.self && !view.lagOf(voter).isCaughtUp && (view.matchOf(voter) > 0 || view.isFarBehind(voter))

/**
 * Orders the candidates to take over leadership, the best first. Among voters that are not far behind, it prefers the
 * one that led least recently. A recent leader may have stepped down because it is also being removed, and two such
 * members would otherwise pass leadership back and forth.
 */
const compareSuccessors = (a: NodeId, b: NodeId, view: LeaderView): number =>
  Number(view.isFarBehind(a)) - Number(view.isFarBehind(b)) ||
  view.lastTermLedBy(a) - view.lastTermLedBy(b) ||
  view.matchOf(b) - view.matchOf(a)

/** Why these voters could not form a quorum; undefined if they can. */
function quorumProblem(voters: readonly NodeId[], view: LeaderView): string | undefined {
  const needed = Math.floor(voters.length / 2) + 1
  const silent = voters.filter((voter) => !view.isReachable(voter))
  const answering = voters.length - silent.length
  if (answering >= needed) return undefined
  const which = silent.length === 1 ? `node ${silent[0]}` : `nodes ${silent.join(', ')}`
  return `the cluster would have ${voters.length} voters, of which ${answering} respond and ${needed} are needed, so nothing could be written: start ${which} first`
}

function roleOf({ membership }: LeaderView, node: NodeId): 'voter' | 'learner' | undefined {
  if (membership.voters.includes(node)) return 'voter'
  return membership.learners.includes(node) ? 'learner' : undefined
}

const recordOf = ({ records }: LeaderView, node: NodeId): MemberRecord | undefined =>
  records.find((record) => record.node === node)

function membersIn({ membership }: LeaderView): string {
  const learners = membership.learners.length === 0 ? '' : `, learners ${membership.learners.join(', ')}`
  return `voters ${membership.voters.join(', ')}${learners}`
}

function wasRemoved({ node, removedAt }: MemberRecord, view: LeaderView): string {
  const used = [...view.records.map((record) => record.node), ...view.membership.voters]
  const free = Math.max(...used, node) + 1
  return `node ${node} was removed at entry ${removedAt}, and an id is never used again: add it with an empty directory under another id, for example dure member add ${free}`
}

/** Builds the decision to propose a membership change, with the node's addresses if the request has any. */
function propose(request: MemberRequest, step: MembershipStep): Decision {
  const { node, peerAddress: peer, httpAddress: http, directoryId } = request
  const addresses = { node, peer, http, ...(directoryId !== undefined && { directoryId }) }
  const context = peer === '' ? {} : { context: encodeAddresses([addresses]) }
  return { kind: 'propose', change: { transition: 'auto', steps: [step], ...context } }
}

const isAddress = (text: string): boolean =>
  /^(?:\[[0-9a-fA-F:]+\]|[^\s:[\]]+)(?::\d{1,5})$|^node\/\d+$/.test(text)

const isEverywhere = (address: string): boolean => /^(?:0\.0\.0\.0|\[::\]):/.test(address)

const done: Decision = { kind: 'respond', response: { status: 'done' } }

const refuse = (message: string): Decision => ({
  kind: 'respond',
  response: errorResponse('invalid', `${message}. Nothing was changed`),
})

const wait = (message: string): Decision => ({ kind: 'respond', response: retryLater(message, 200) })

const retryLater = (message: string, retryAfterMs: number): Response =>
  errorResponse('unavailable', `${message}. Nothing was changed`, { retryable: true, retryAfterMs })
