import { testCluster } from 'dure/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { runDure } from '../../../examples/shop/demo/run-dure.ts'
import { ServiceProcess } from '../../../examples/shop/demo/service-process.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'

test("what a service prints with console.log reaches the terminal, and its warnings reach the page's log", async () => {
  const printed = vi.spyOn(console, 'log').mockReturnValue()
  const code = encodeURIComponent('console.log("by log"); console.error("by error")')
  await using cluster = await testCluster({ nodes: 1 })
  vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS ?? ''} --import=data:text/javascript,${code}`)
  onTestFinished(() => {
    printed.mockRestore()
    vi.unstubAllEnvs()
  })
  const log = vi.fn()
  await using service = new ServiceProcess('payment', { args: [`--connect=${cluster.addresses[0]}`], log })
  await service.start()
  await service.stop('SIGKILL')
  expect(printed).toHaveBeenCalledWith('payment: by log')
  expect(log).toHaveBeenCalledWith('payment: by error')
})

test('a service that allows chaos is restarted after a fault, but not after a stop or a failed start', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const chaosStore = `--connect=${cluster.addresses[0]}`
  const broken = new ServiceProcess('payment', { args: ['--nonsense'], chaosStore, log: () => {} })
  await expect(broken.start()).rejects.toThrow("Unknown option '--nonsense'")

  const [port] = await freePorts(1)
  const statesAtRestart: string[] = []
  const log = (line: string) => line.includes('restarting') && statesAtRestart.push(service.state)
  await using service: ServiceProcess = new ServiceProcess('payment', {
    args: [chaosStore],
    chaosStore,
    port: port!,
    log,
  })
  await service.start()
  const report = await runDure([chaosStore, 'chaos', '--target-services=payment', '--now', '--for=1ms'])
  expect(report).toContain('payment killed: recovered after')
  expect(statesAtRestart).toEqual(['starting'])
  await expect.poll(() => service.state).toBe('running')

  await service.stop('SIGKILL')
  expect(service.state).toBe('stopped')
  await expect(fetch(service.url)).rejects.toThrow()
})
