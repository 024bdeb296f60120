import type { NodeId } from '../../../../foundation/ids.ts'
import type { Admission } from '../../../storage/identity/identity.ts'
import type { GroupStatus } from '../../../wire/node-status.ts'
import { DIRECTORY_IDS_VERSION } from '../../../wire/protocol-version.ts'

/** A peer's status. It has no admission if the peer's directory was restored, or created by an older release. */
export type PeerStatus = Pick<GroupStatus, 'state' | 'protocol_version'> & {
  readonly members: readonly { readonly node_id: number; readonly role: 'voter' | 'learner' }[]
  readonly admission?: Admission
}

export interface Applicant {
  readonly self: NodeId
  readonly admission: Admission
  /** All founders, including this node. Empty if it was started to join a cluster. */
  readonly founders: readonly NodeId[]
  /** The latest status of each peer that has responded. */
  readonly peers: ReadonlyMap<NodeId, PeerStatus>
}

export type AdmissionStep =
  | { readonly kind: 'wait' }
  | { readonly kind: 'save'; readonly admission: Admission }
  /** Asks the leader to record the directory's id, and saves `admission` if it does. */
  | { readonly kind: 'ask-leader'; readonly leader: NodeId; readonly admission: Admission }
  | { readonly kind: 'refuse'; readonly witness: NodeId }

/** The next step for a directory that is not admitted yet. DESIGN.md explains the rules. */
export function decideAdmission(applicant: Applicant): AdmissionStep {
  const { self, admission, peers } = applicant
  const statuses = [...peers]
  for (const [witness, status] of statuses) {
    const recorded = status.admission?.founders?.[self]
    if (recorded !== undefined && recorded !== admission.directoryId) return { kind: 'refuse', witness }
  }
  const running = statuses.filter(([, status]) => status.admission?.isAdmitted !== false)
  if (running.length === 0) return decideFounding(applicant)
  for (const [peer, status] of running) {
    const founders = status.admission?.founders
    const admitted = { ...admission, founders, isAdmitted: true }
    if (founders?.[self] === admission.directoryId) return { kind: 'save', admission: admitted }
    const role = status.members.find(({ node_id }) => node_id === self)?.role
    // A new directory is admitted before its node is promoted, so this voter had another one.
    if (role === 'voter') return { kind: 'refuse', witness: peer }
    if (role === undefined || status.state !== 'leader') continue
    return status.protocol_version < DIRECTORY_IDS_VERSION
      ? { kind: 'save', admission: admitted }
      : { kind: 'ask-leader', leader: peer, admission: admitted }
  }
  return { kind: 'wait' }
}

/** Records the ids of all founders once, and admits the directory when every founder has recorded the same. */
function decideFounding({ self, admission, founders, peers }: Applicant): AdmissionStep {
  const admissionOf = (node: NodeId): Admission | undefined =>
    node === self ? admission : peers.get(node)?.admission
  if (founders.length === 0 || !founders.every(admissionOf)) return { kind: 'wait' }
  if (admission.founders === undefined) {
    const ids = Object.fromEntries(founders.map((node) => [node, admissionOf(node)!.directoryId]))
    return { kind: 'save', admission: { ...admission, founders: ids } }
  }
  // Integer keys are serialized in ascending order, so equal records give equal strings.
  const own = JSON.stringify(admission.founders)
  const isAgreed = founders.every((node) => JSON.stringify(admissionOf(node)!.founders) === own)
  return isAgreed ? { kind: 'save', admission: { ...admission, isAdmitted: true } } : { kind: 'wait' }
}
