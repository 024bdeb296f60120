import { z } from 'zod'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own

const SignUp = z.object({ customer: z.string() })
const Post = z.object({ id: z.string(), customer: z.string(), text: z.string() })
const Order = z.object({ id: z.string(), customer: z.string(), item: z.string(), price: z.int().positive() })
const Payment = z.object({ orderId: z.string(), isPaid: z.boolean() })

export type Post = z.infer<typeof Post>
export type Order = z.infer<typeof Order>

/** The events that the services exchange. They are the only shared contract: each service's keyspaces are private. */
export const topicsOf = (dure: Dure) => ({
  signUps: dure.topic('sign-ups', { schema: SignUp, key: ({ customer }) => customer }),
  posts: dure.topic('posts', { schema: Post, key: ({ id }) => id }),
  orders: dure.topic('orders', { schema: Order, key: ({ id }) => id }),
  payments: dure.topic('payments', { schema: Payment, key: ({ orderId }) => orderId }),
})
