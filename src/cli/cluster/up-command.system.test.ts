import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { systemHas } from '../../../test/support/system-features.ts'
import { askSupervisor } from '../../cluster/supervisor/control-client.ts'
import { TestCluster } from '../testing/command-line.ts'

test.runIf(systemHas('linux'))(
  'dure up keeps the URLs of the webhook and the collector out of the arguments of its nodes',
  async () => {
    const cluster = await TestCluster.create()
    try {
      const url = `http://127.0.0.1:${cluster.basePort}/secret`
      cluster.environment.HOOK = url
      await cluster.up('--nodes', '1', '--otlp-port', '0', '--webhook', 'env:HOOK', '--traces-to', url)
      const [node] = await askSupervisor(cluster.directory, { command: 'nodes' })
      const read = (name: string): string => readFileSync(`/proc/${node!.pid}/${name}`, 'utf8')
      expect(read('cmdline')).not.toContain('secret')
      expect(read('environ')).toContain(`DURE_WEBHOOK=${url}\0`)
    } finally {
      await cluster.dispose()
    }
  },
)
