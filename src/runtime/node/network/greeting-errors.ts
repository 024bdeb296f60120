import type { Socket } from 'node:net'
import { DureError, type ErrorCode } from '../../../foundation/errors.ts'
import type { Framing, Hello, Refusal } from './framing.ts'
import { peerNodeOf } from './tls.ts'

/** The error code for each reason to refuse a connection. */
export const refusalCodes: Readonly<Record<Refusal['reason'], ErrorCode>> = {
  'wrong-cluster': 'wrong-cluster',
  'wrong-node': 'invalid',
  version: 'unsupported',
  malformed: 'protocol',
  removed: 'unavailable',
  full: 'unavailable',
  forbidden: 'forbidden',
}

const updateOlder = (): string => 'update the older one'

/**
 * Checks a node's handshake response. Returns an error if the node at `address` is not the one that our own handshake
 * message, `sent`, asked for.
 */
export function checkHelloResponse(
  address: string,
  sent: Hello,
  response: Hello,
  advice: Framing['versionAdvice'] = updateOlder,
): DureError | undefined {
  const { versionMin, versionMax, clusterId, expectedNodeId } = sent
  if (response.versionMax < versionMin || response.versionMin > versionMax) {
    return new DureError(
      'unsupported',
      `${address} speaks protocol versions ${response.versionMin} to ${response.versionMax}, this side ${versionMin} to ${versionMax}; ${advice(response.versionMax)}`,
    )
  }
  if (clusterId !== '' && response.clusterId !== clusterId) {
    return new DureError(
      'wrong-cluster',
      `${address} belongs to cluster ${JSON.stringify(response.clusterId)}, expected ${JSON.stringify(clusterId)}; check the address`,
    )
  }
  if (expectedNodeId !== 0 && response.nodeId !== expectedNodeId) {
    return new DureError(
      'invalid',
      `${address} is node ${response.nodeId}, expected node ${expectedNodeId}; check the addresses of the members`,
    )
  }
  return undefined
}

/** What a node knows when it decides whether to accept a connection. */
export interface Acceptor {
  /** The node's own handshake message. */
  readonly own: Hello
  readonly removedMembers: ReadonlySet<number>
  readonly clients: number
  readonly clientsMax: number
}

/** Checks the handshake message of an incoming connection. */
export function checkHello(
  hello: Hello,
  acceptor: Acceptor,
  advice: Framing['versionAdvice'] = updateOlder,
): Refusal | undefined {
  const { versionMin, versionMax, clusterId, nodeId: own } = acceptor.own
  if (hello.versionMax < versionMin || hello.versionMin > versionMax) {
    const message = `this node speaks protocol versions ${versionMin} to ${versionMax}, the other side ${hello.versionMin} to ${hello.versionMax}; ${advice(hello.versionMax)}`
    return { kind: 'refusal', reason: 'version', message }
  }
  const anyCluster = hello.nodeId === 0 && hello.clusterId === ''
  if (!anyCluster && hello.clusterId !== clusterId) {
    const message = `this node belongs to cluster ${JSON.stringify(clusterId)}, the other side asked for ${JSON.stringify(hello.clusterId)}; check the address`
    return { kind: 'refusal', reason: 'wrong-cluster', message }
  }
  if (hello.expectedNodeId !== 0 && hello.expectedNodeId !== own) {
    const message = `this is node ${own}, the other side wanted node ${hello.expectedNodeId}; check the addresses of the members`
    return { kind: 'refusal', reason: 'wrong-node', message }
  }
  if (acceptor.removedMembers.has(hello.nodeId)) {
    const message = `node ${hello.nodeId} was removed from this cluster, and its id is never used again: stop it, and add a new node with dure member add`
    return { kind: 'refusal', reason: 'removed', message }
  }
  if (hello.nodeId === 0 && acceptor.clients >= acceptor.clientsMax) {
    const message = `this node has ${acceptor.clientsMax} clients, the most that its open-file limit allows: use another node, close unused clients, or raise the limit (ulimit -n)`
    return { kind: 'refusal', reason: 'full', message }
  }
  if (hello.nodeId !== 0 && hello.nodeId === own) {
    const message = `the other side claims to be node ${own}, and so does this one; ids must be unique`
    return { kind: 'refusal', reason: 'wrong-node', message }
  }
  return undefined
}

/** A peer that claims to be a member must present that member's certificate. */
export function checkCertificate({ nodeId }: Hello, socket: Socket): Refusal | undefined {
  if (nodeId === 0 || peerNodeOf(socket) === nodeId) return undefined
  const message = `the other side claims to be node ${nodeId}, and its certificate is not that of node-${nodeId}`
  return { kind: 'refusal', reason: 'wrong-node', message }
}
