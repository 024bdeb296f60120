import { expect, test } from 'vitest'
import { nodeId } from '../../foundation/ids.ts'
import { Swim } from './swim.ts'

test('messages keep the JSON format that nodes of earlier releases send and read', () => {
  const probe = '"probe":{"origin":2,"target":1,"sequence":7}'
  const alive = (node: number) => `{"node":${node},"incarnation":0,"isSuspect":false}`
  const swim = new Swim(nodeId(1), () => 0)
  swim.step({ type: 'members', members: [nodeId(1), nodeId(2)] })

  const ping = `{"from":2,"rumours":[${alive(2)},${alive(1)}],"kind":"ping",${probe}}`
  const effects = swim.step({ type: 'received', message: JSON.parse(ping) })

  const ack = `{"from":1,"rumours":[${alive(1)},${alive(2)}],"kind":"ack",${probe}}`
  expect(effects).toEqual([{ type: 'send', to: 2, message: JSON.parse(ack) }])
})
