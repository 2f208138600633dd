import { Module } from '@nestjs/common';
import { DiscoveryModule, NestFactory } from '@nestjs/core';
import { AppController } from './app.controller.js';
import { EmailsModule } from './emails.module.js';
import { ImportsModule } from './imports.module.js';
import { ProcessorRunner } from './processors.js';
import { RaftmqModule } from './raftmq.module.js';

@Module({
  imports: [RaftmqModule, DiscoveryModule, EmailsModule, ImportsModule],
  controllers: [AppController],
  providers: [ProcessorRunner],
})
class AppModule {}

const app = await NestFactory.create(AppModule);
// Without this call, a signal ends the process at once, and its jobs wait for their lease to expire.
app.enableShutdownHooks();
await app.listen(process.env.PORT ?? 3000, '127.0.0.1');
