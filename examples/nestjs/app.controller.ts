import { Controller, Get, ServiceUnavailableException } from '@nestjs/common';
import { Client } from 'raftmq';

@Controller()
export class AppController {
  constructor(private readonly client: Client) {}

  /** Use this route for readiness. A restart does not help a replica that lacks a majority. */
  @Get('health')
  checkHealth(): { raftmq: string } {
    const status = { raftmq: this.client.state };
    if (status.raftmq !== 'ready') throw new ServiceUnavailableException(status);
    return status;
  }
}
