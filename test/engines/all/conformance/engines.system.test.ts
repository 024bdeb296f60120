import { embeddedGround } from './grounds/embedded-ground.ts'
import { referenceGround } from './grounds/reference-ground.ts'
import { simulatedGround } from './grounds/simulated-ground.ts'
import { testGround } from './grounds/test-ground.ts'

// etcd is tested in `test/engines/etcd`, with several server versions and layouts.
testGround('the reference model', referenceGround)
testGround('the remote engine on a simulated cluster', simulatedGround)
testGround('the embedded engine in a directory', embeddedGround)
