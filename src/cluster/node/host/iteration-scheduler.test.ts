import { expect, test } from 'vitest'
import type { Runtime } from '../../../runtime/runtime.ts'
import { Turns } from './iteration-scheduler.ts'

test('a quiet node asks for its turn at once, but lets others go first when a turn has left work over', () => {
  const asked: { readonly run: () => void; readonly isQuiet: boolean | undefined }[] = []
  const turns = new Turns({ soon: (run, isQuiet) => void asked.push({ run, isQuiet }) } as Runtime)
  let left = 2
  turns.onTurn(
    () => --left > 0 && turns.defer(() => turns.wake()),
    () => true,
  )
  turns.wake()
  asked[0]!.run()
  asked[1]!.run()
  turns.wake()
  expect(asked.map(({ isQuiet }) => isQuiet)).toEqual([true, false, true])
})
