import {
  BadRequestException,
  Controller,
  Get,
  HttpCode,
  Post,
  Query,
  ServiceUnavailableException,
} from '@nestjs/common';
import { Client } from 'raftmq';
import { EmailsService } from './emails.service.js';

@Controller()
export class AppController {
  constructor(
    private readonly client: Client,
    private readonly emails: EmailsService,
  ) {}

  @Post('emails')
  @HttpCode(202)
  async sendEmail(@Query('to') to?: string): Promise<{ id: number }> {
    if (!to) throw new BadRequestException('use POST /emails?to=ADDRESS');
    return { id: await this.emails.enqueue({ to }) };
  }

  /** Use this route for readiness. A restart does not help a replica that lacks a majority. */
  @Get('health')
  checkHealth(): { raftmq: string } {
    const status = { raftmq: this.client.state };
    if (status.raftmq !== 'ready') throw new ServiceUnavailableException(status);
    return status;
  }
}
