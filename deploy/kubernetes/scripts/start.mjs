// The container's command: finds out which node this pod is, and runs `dure node` with the remaining arguments.
import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { claim } from './claims.mjs'
import { member } from './cluster.mjs'
import { ask } from './local-node.mjs'
import { acquireMembership } from './membership.mjs'
import { CERTIFICATES, DIRECTORY, DURE, founderId, HTTP_PORT, PEER_PORT, untilDone } from './pod.mjs'
import { openVolume, readIdentity, saveVolume } from './volume.mjs'
import { roleOf } from './votes.mjs'

const ROLE_POLL_MS = 5_000

let node
// Process 1 ignores a signal that has no handler. Every step before the node starts is safe to interrupt.
process.on('SIGTERM', () => (node === undefined ? process.exit(0) : node.kill('SIGTERM')))

const volume = openVolume()
if (volume.membership === undefined) {
  volume.membership = await acquireMembership(volume)
  saveVolume(volume)
}
const { nodeId, clusterId, members, isFounder } = volume.membership
const identity = readIdentity()
const options = [
  ...['--node-id', String(nodeId), '--members', members],
  // `dure recover` gives the directory a new cluster id.
  ...['--cluster-id', identity?.clusterId ?? clusterId],
  ...['--directory', DIRECTORY, '--certificates', CERTIFICATES],
  ...['--listen', `0.0.0.0:${PEER_PORT}`, '--http', `0.0.0.0:${HTTP_PORT}`],
]
if (process.env.POD_ZONE) options.push('--zone', process.env.POD_ZONE)
options.push(isFounder ? '--initialize' : '--join')

node = spawn(process.execPath, [DURE, 'node', ...options, ...process.argv.slice(2)], { stdio: 'inherit' })
node.on('exit', (code, signal) => process.exit(code ?? 128 + constants.signals[signal]))

// The node does not wait for these steps, so it restarts even while the Kubernetes API is down.
void keepVoting()
// Claims are missing if the volumes were moved to another namespace or Kubernetes cluster.
for (const usedId of new Set([founderId ?? nodeId, nodeId]))
  await untilDone(`record that node id ${usedId} is used`, () => claim(usedId, volume.volumeId))

/** A node is a learner after it has joined, and after self-healing has given its vote to another node. */
async function keepVoting() {
  for (;;) {
    await sleep(ROLE_POLL_MS)
    await untilDone(`make sure that node ${nodeId} votes`, async () => {
      if (roleOf(await ask('/status')) === 'learner') await member('promote', nodeId)
    })
  }
}
