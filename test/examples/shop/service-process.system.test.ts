import { testCluster } from 'dure/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ServiceProcess } from '../../../examples/shop/demo/service-process.ts'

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
