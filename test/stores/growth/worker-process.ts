// Works on all stores until it is killed.
import { openOrderStores } from './order-stores.ts'

const stores = await openOrderStores(JSON.parse(process.argv[2]!))
await stores.each(({ work }) => work())
console.log('working')
