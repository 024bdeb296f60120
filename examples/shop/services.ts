import type { Dure } from 'dure'
import { catalogueService } from './catalogue/catalogue-service.ts'
import type { Service, ServiceName } from './common/service.ts'
import { orderService } from './order/order-service.ts'
import { paymentService } from './payment/payment-service.ts'
import { userService } from './user/user-service.ts'

export const services: Readonly<Record<ServiceName, (dure: Dure) => Promise<Service>>> = {
  user: userService,
  catalogue: catalogueService,
  order: orderService,
  payment: paymentService,
}
