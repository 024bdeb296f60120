// `probe.mjs live` or `probe.mjs ready`. It exits with 1 and prints the reason if the check fails.
import { ask, send } from './local-node.mjs'
import { roleOf } from './votes.mjs'

const probes = {
  // Any response shows that the process runs. A restart would not cure an expired certificate, and would end the
  // connections that still work.
  live: () => send('/healthz', { rejectUnauthorized: false }),
  async ready() {
    await ask('/readyz')
    // Rolling updates and the disruption budget count ready pods, so a learner must not count.
    const status = await ask('/status')
    if (roleOf(status) !== 'voter') throw new Error(`node ${status.node_id} is not a voter yet`)
  },
}

try {
  await probes[process.argv[2]]()
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
}
