// Decides which node an empty volume becomes. ../DESIGN.md gives the reasons.
import { existsSync } from 'node:fs'
import { claim } from './claims.mjs'
import { member } from './cluster.mjs'
import {
  CERTIFICATES,
  FOUNDER_IDS,
  founderId,
  founders,
  log,
  ownAddress,
  setName,
  untilDone,
} from './pod.mjs'
import { saveVolume } from './volume.mjs'

/** @returns {Promise<import('./volume.mjs').Membership>} */
export async function acquireMembership(volume) {
  if (founderId !== undefined && volume.joiningAs === undefined) {
    const isClaimed = await untilDone(`claim node id ${founderId}`, () => claim(founderId, volume.volumeId))
    if (isClaimed && !(await isKnownAsUsed(founderId))) {
      log(`founding the cluster as node ${founderId}`)
      return { nodeId: founderId, clusterId: setName, members: founders, isFounder: true }
    }
    log(
      `this volume is empty, but node ${founderId} has existed before, so this pod can only join the existing cluster. ` +
        'If a majority of the volumes is lost, it waits until you recover the cluster or restore a backup',
    )
  }
  return untilDone('join the cluster', () => join(volume))
}

/** Whether a running node knows that a founder has started before. This matters only if its claim was deleted. */
async function isKnownAsUsed(nodeId) {
  try {
    const { members } = await member('list', '--timeout-ms', 2_000)
    // A node announces its HTTP address when it starts.
    return !members.some(({ node_id, http_address }) => node_id === nodeId && http_address === '')
  } catch (error) {
    log(`no other node responds, as expected in a new cluster: ${error.message}`)
    return false
  }
}

/** Replaces this pod's former node, if it had one, by a learner with a new id. Safe to repeat. */
async function join(volume) {
  const { members } = await member('list')
  if (volume.joiningAs === undefined) {
    const highestId = Math.max(...FOUNDER_IDS, ...members.map(({ node_id }) => node_id))
    volume.joiningAs = await claimAbove(highestId, volume.volumeId)
    saveVolume(volume)
  }
  const nodeId = volume.joiningAs
  const former = members.find(
    ({ node_id, peer_address }) => peer_address === ownAddress && node_id !== nodeId,
  )
  if (former !== undefined) {
    // Without --force, so that only an operator gives up data that the former volume alone held.
    await member('remove', former.node_id)
    log(`removed this pod's former node ${former.node_id}`)
  }
  const added = await member('add', nodeId, '--peer-address', ownAddress)
  const option = (name) => added.arguments[added.arguments.indexOf(name) + 1]
  log(`joining the cluster as node ${nodeId}`)
  return { nodeId, clusterId: option('--cluster-id'), members: option('--members'), isFounder: false }
}

async function claimAbove(usedId, volumeId) {
  for (let nodeId = usedId + 1; ; nodeId++) {
    if (!existsSync(`${CERTIFICATES}/node-${nodeId}.crt`)) {
      const advice = 'run dure certificates create with more --nodes, and update the secret'
      throw new Error(`this pod needs the id ${nodeId}, but there is no node-${nodeId}.crt: ${advice}`)
    }
    if (await claim(nodeId, volumeId)) return nodeId
  }
}
