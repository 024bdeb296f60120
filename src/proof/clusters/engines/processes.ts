import { readdirSync, rmSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ClientStore } from '../../../cluster/client/client-store.ts'
import { ProcessCluster } from '../processes/process-cluster.ts'
import { ProcessesUnderTest } from './processes-under-test.ts'
import type { EngineOptions, TestedEngine } from './tested-engine.ts'

/**
 * Runs Dure nodes as real processes on loopback, with their data in a temporary directory and their logs in the test
 * run's directory.
 *
 * Every second worker is pinned to one node, like a client behind a load balancer, so that a deposed leader also
 * receives requests. The other workers follow the leader. If the test changes the membership, all workers follow the
 * leader.
 */
export async function openProcesses(options: EngineOptions): Promise<TestedEngine> {
  const { nodes, workers, faultKinds, directory, random, onSurprise } = options
  const data = await mkdtemp(join(tmpdir(), 'dure-test-'))
  const processes = await ProcessCluster.prepare({
    nodeCount: nodes,
    clusterId: 'test',
    certificates: options.certificates,
    directory,
    directoryOf: (node) => join(data, `node-${node}`),
    onDeath: (node, ending) =>
      onSurprise(`node ${node} exited unexpectedly (${ending}); see node-${node}.log`),
  })
  const stores: ClientStore[] = []
  const end = async (): Promise<void> => {
    await Promise.allSettled(stores.map((store) => store.close({ timeoutMs: 0 })))
    await processes[Symbol.asyncDispose]()
    await rm(data, { recursive: true, force: true })
  }
  try {
    await Promise.all(processes.nodes.map((node) => processes.start(node)))
    await processes.leader()
    for (let worker = 0; worker < workers; worker++) {
      const isPinned = worker % 2 === 1 && !faultKinds.includes('member')
      const node = processes.nodes[Math.floor(worker / 2) % nodes]!
      stores.push(await processes.connect(isPinned ? node : undefined))
    }
  } catch (error) {
    await end()
    throw error
  }
  return {
    cluster: new ProcessesUnderTest(processes, random),
    storeOf: (worker) => stores[worker]!,
    logs: () => readdirSync(directory).filter((file) => file.endsWith('.log')),
    close: end,
    // Called at the second Ctrl-C, when the process is about to exit, so there is no graceful shutdown.
    kill: () => void processes.killAll().then(() => rmSync(data, { recursive: true, force: true })),
  }
}
